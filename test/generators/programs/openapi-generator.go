package main

import (
	"context"
	"fmt"
	"net/http"
	"os"

	epoxy "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func must[T any](value T, _ *http.Response, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// This generator takes a binary body as a file.
func file(value string) *os.File {
	must(0, nil, os.WriteFile("value", []byte(value), 0o600))
	opened, err := os.Open("value")
	return must(opened, nil, err)
}

func main() {
	configuration := epoxy.NewConfiguration()
	configuration.Servers = epoxy.ServerConfigurations{{URL: os.Args[1]}}
	ctx, client := context.Background(), epoxy.NewAPIClient(configuration)
	kv, leases := client.KvAPI, client.LeasesAPI
	must(kv.PutKey(ctx, "a/b c").Body(file("hello")).Execute())
	text := must(kv.GetKey(ctx, "a/b c").Execute())
	fmt.Println("text", *text.Value.String)
	must(kv.PutKey(ctx, "bytes").Body(file("\xff\x00")).Execute())
	binary := must(kv.GetKey(ctx, "bytes").MaxAgeMs(0).Execute())
	fmt.Println("binary", binary.Value.Base64Bytes.Base64)

	commands := []epoxy.Command{
		epoxy.GetCommandAsCommand(epoxy.NewGetCommand("get", text.Key)),
		epoxy.SetCommandAsCommand(epoxy.NewSetCommand("set", binary.Key, epoxy.NullableStoredValue{})),
		epoxy.GetCommandAsCommand(epoxy.NewGetCommand("get", binary.Key)),
	}
	results := must(kv.Propose(ctx).Proposal(*epoxy.NewProposal(commands)).Execute()).Results
	fmt.Println("proposal", *results[0].Value.Get().String, *results[1].Version)

	lock := func() *epoxy.LockResponse {
		request := epoxy.NewLockRequest(binary.Key, text.Value, 600_000)
		request.SetWaitMs(0)
		return must(leases.RequestLock(ctx).LockRequest(*request).Execute())
	}
	held, refused := lock(), lock()
	must(leases.RevokeLease(ctx, held.Id).Execute())
	fmt.Println("lock", refused.Ok, *lock().Token > *held.Token)

	lease := must(leases.GrantLease(ctx).GrantRequest(*epoxy.NewGrantRequest(600_000)).Execute())
	must(kv.PutKey(ctx, "leased").Body(file("x")).EpoxyLease(lease.Id).Execute())
	ttlMs := must(leases.RenewLease(ctx, lease.Id).Execute()).TtlMs
	must(leases.RevokeLease(ctx, lease.Id).Execute())
	_, response, _ := kv.GetKey(ctx, "leased").Execute()
	fmt.Println("lease", lease.TokenBase, ttlMs, response.StatusCode)
}
