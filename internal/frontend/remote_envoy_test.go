package frontend

import (
	"testing"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/internal/base/failover"
)

func TestACallOfAnotherNodesEnvoyIsAnArrivalButItsHealthCheckIsNot(t *testing.T) {
	n := openRemote(t)
	longAgo := n.deps.Now() - 2*int64(quietMin)
	n.remote.askedAt.Store(longAgo)
	conn, err := grpc.NewClient(n.address, grpc.WithTransportCredentials(credentials.NewTLS(proxyTLS(oldKey, "envoys"))))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{}); err != nil || n.remote.askedAt.Load() != longAgo {
		t.Fatalf("a health check has failed (%v), or counts as a request", err)
	}
	rlsv3.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &rlsv3.RateLimitRequest{Domain: "edge"})
	if n.remote.askedAt.Load() == longAgo {
		t.Fatal("a call does not count as a request")
	}
	<-n.arrivals
}

func TestARecoveringNodeDeclinesOnlyAnEnvoyThatHasOtherNodes(t *testing.T) {
	marked := metadata.Pairs(failover.OtherNodesMetadata, "1")
	for _, c := range []struct {
		recovering bool
		sent       metadata.MD
		want       codes.Code
	}{{true, marked, codes.Unavailable}, {true, nil, codes.OK}, {false, marked, codes.OK}} {
		d := Deps{Recovering: func() bool { return c.recovering }}
		if err := d.screenEnvoy(metadata.NewIncomingContext(t.Context(), c.sent), ""); status.Code(err) != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
