package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// An adminRequest waits until all members of an etcd cluster agree on a leader, and returns its
// index in Endpoints.
type adminRequest struct {
	Endpoints []string
	// Leader is the index of the member that must lead. If it is absent, any member may.
	Leader *int
	// PeerURLs are the members' new peer URLs, if present.
	PeerURLs []string
}

func administer(request adminRequest) (leader int, err error) {
	members := make([]*clientv3.Client, len(request.Endpoints))
	for i, endpoint := range request.Endpoints {
		if members[i], err = connectEtcd(endpoint); err != nil {
			return 0, err
		}
		defer members[i].Close()
	}
	for began := time.Now(); time.Since(began) < hangTimeout; time.Sleep(20 * time.Millisecond) {
		if leader, err = reconcile(members, request); err == nil {
			return leader, nil
		}
	}
	return 0, fmt.Errorf("etcd is not ready after %v: %w", hangTimeout, err)
}

func reconcile(members []*clientv3.Client, request adminRequest) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var ids, leaders []uint64
	for i, member := range members {
		status, err := member.Status(ctx, request.Endpoints[i])
		if err != nil {
			return 0, err
		}
		ids, leaders = append(ids, status.Header.MemberId), append(leaders, status.Leader)
	}
	leader := slices.Index(ids, leaders[0])
	if leader < 0 || len(slices.Compact(leaders)) > 1 {
		return 0, errors.New("the members do not agree on a leader")
	}
	if request.Leader != nil && *request.Leader != leader {
		_, err := members[leader].MoveLeader(ctx, ids[*request.Leader])
		return 0, errors.Join(errors.New("another member leads"), err)
	}
	for i, url := range request.PeerURLs {
		if _, err := members[leader].MemberUpdate(ctx, ids[i], []string{url}); err != nil {
			return 0, err
		}
	}
	// A linearizable read shows that a member is connected, and has applied all that was committed.
	for _, member := range members {
		if _, err := member.Get(ctx, readKey(0)); err != nil {
			return 0, err
		}
	}
	return leader, nil
}
