//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"testing"
	"time"

	quotav3 "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/testbed/fleet"
)

// firstQuota opens a stream as an Envoy does, reports five seconds of traffic, and returns the
// first rate that it is assigned. The stream stays open.
func firstQuota(t *testing.T, address string, allowed, denied uint64) float64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	conn, err := grpc.NewClient("passthrough:"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	stream, err := quotav3.NewRateLimitQuotaServiceClient(conn).StreamRateLimitQuotas(ctx)
	must(t, err)
	must(t, stream.Send(&quotav3.RateLimitQuotaUsageReports{Domain: "edge", BucketQuotaUsages: []*quotav3.RateLimitQuotaUsageReports_BucketQuotaUsage{{
		BucketId:    &quotav3.BucketId{Bucket: map[string]string{"path": "/"}},
		TimeElapsed: durationpb.New(5 * time.Second), NumRequestsAllowed: allowed, NumRequestsDenied: denied,
	}}}))
	for {
		r, err := stream.Recv()
		must(t, err)
		for _, a := range r.GetBucketAction() {
			if b := a.GetQuotaAssignmentAction().GetRateLimitStrategy().GetTokenBucket(); b != nil {
				return float64(b.TokensPerFill.GetValue()) / b.FillInterval.AsDuration().Seconds()
			}
		}
	}
}

func TestUpgradeLetsAnEnvoyKeepItsQuota(t *testing.T) {
	since(t, v020, func(t *testing.T, old release) {
		for _, way := range [][2]string{{old.binary, present}, {present, old.binary}} {
			keepsQuota(t, way[0], way[1])
		}
	})
}

// The restarted node has only its persisted quota file from which to recover the quota that it had
// assigned to the Envoy.
func keepsQuota(t *testing.T, from, to string) {
	f := fleet.New(t, "")
	listener := f.FreeAddress()
	f.Config = fmt.Sprintf(`
cluster: {single: true}
gossip: {term: 13s, seeds: []}
nodes: [{name: ams}]
budgets: [{name: origin, limit: 100/s}]
envoy: [{name: envoys, listen: %q, default: {budget: origin}, quota: {enabled: true, ttl: 10s}}]
`, listener)
	n := f.Node("ams").Start(fleet.Options{Disk: true, Binary: from, Flags: first})
	f.AwaitShared(n)
	had := firstQuota(t, listener, 0, 1000)
	n.Stop(patience)
	n.Start(fleet.Options{Disk: true, Binary: to})
	f.AwaitReady(n)
	got := firstQuota(t, listener, 500, 0)
	if resumed, _ := n.Metric("budget_quota_resumed_total"); resumed != 1 || got < 0.99*had || got > had {
		t.Errorf("%s resumed %v quotas of %s; the Envoy has %v/s and had %v/s", to, resumed, from, got, had)
	}
}
