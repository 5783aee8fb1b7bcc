package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx, client := context.Background(), must(NewClientWithResponses(os.Args[1]))
	must(client.PutKeyWithTextBodyWithResponse(ctx, "a/b c", nil, "hello"))
	entry := must(client.GetKeyWithResponse(ctx, "a/b c", &GetKeyParams{Accept: new("application/json")})).JSON200
	fmt.Println("text", must(entry.Value.AsJsonBytes0()))
	must(client.PutKeyWithBodyWithResponse(ctx, "bytes", nil, "application/octet-stream", bytes.NewReader([]byte{0xff, 0})))
	value := must(client.GetKeyWithResponse(ctx, "bytes", &GetKeyParams{MaxAgeMs: new(int64(0))})).Body
	fmt.Println("binary", base64.StdEncoding.EncodeToString(value))

	var key JsonBytes
	var get, set Command
	must(0, errors.Join(key.FromJsonBytes0("bytes"), get.FromGetCommand(GetCommand{Key: entry.Key}), set.FromSetCommand(SetCommand{Key: key})))
	results := must(client.ProposeWithResponse(ctx, nil, Proposal{Commands: []Command{get, set}})).JSON200.Results
	fmt.Println("proposal", must(results[0].Value.AsStoredValue0()), *results[1].Version)

	unchanged := &PutKeyParams{IfMatch: new(fmt.Sprintf(`"%d"`, entry.Version))}
	for _, status := range []int{200, 412} {
		if put := must(client.PutKeyWithTextBodyWithResponse(ctx, "a/b c", unchanged, "hi")); put.StatusCode() != status {
			panic(put.Status())
		}
	}

	lock := func() *LockResponse {
		request := LockRequest{Key: key, Value: key, TtlMs: 600_000, WaitMs: new(float32(0))}
		return must(client.RequestLockWithResponse(ctx, nil, request)).JSON200
	}
	held, refused := lock(), lock()
	must(client.RevokeLeaseWithResponse(ctx, held.Id, nil))
	fmt.Println("lock", refused.Ok, *lock().Token > *held.Token)

	lease := must(client.GrantLeaseWithResponse(ctx, nil, GrantRequest{TtlMs: 600_000})).JSON200
	must(client.PutKeyWithTextBodyWithResponse(ctx, "leased", &PutKeyParams{EpoxyLease: &lease.Id}, "x"))
	ttlMs := must(client.RenewLeaseWithResponse(ctx, lease.Id, nil)).JSON200.TtlMs
	must(client.RevokeLeaseWithResponse(ctx, lease.Id, nil))
	fmt.Println("lease", lease.TokenBase, ttlMs, must(client.GetKeyWithResponse(ctx, "leased", nil)).StatusCode())
}
