package keylimit_test

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestACallersHostIsReadAsARequestsHost(t *testing.T) {
	for _, source := range []policy.Source{{From: policy.Host}, {From: policy.Header, Name: "Host"}} {
		keys := handle(t, keylimittest.Limit(1, source))
		for _, c := range []struct{ host, want string }{
			{"shop.example", "none"}, {"SHOP.example.:80", "key-limit"}, {"shop.example:", "key-limit"}, {"shop.example..", "an error"},
		} {
			got := "an error"
			if d, err := keys.Decide(t.Context(), keylimit.Call{Limit: "per-key"}, c.host); err == nil {
				got = d.Cause.String()
			}
			if got != c.want {
				t.Errorf("the %v %q: got %s, want %s", source, c.host, got, c.want)
			}
		}
	}
}

func TestOnlyAUnixSocketsAuthorityMayBeAPath(t *testing.T) {
	intercept := grpclimit.Config{Keys: handle(t, keylimittest.Limit(9, policy.Source{From: policy.Host}))}.UnaryServer()
	tcp := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}
	for _, c := range []struct {
		from      net.Addr
		authority string
		want      codes.Code
	}{
		{tcp, "Shop.example.:443", codes.OK},
		{tcp, "shop.example..", codes.InvalidArgument},
		{tcp, "shop%2eexample", codes.InvalidArgument},
		{&net.UnixAddr{Net: "unix"}, "run%2Fapp.sock", codes.OK},
	} {
		ctx := metadata.NewIncomingContext(peer.NewContext(t.Context(), &peer.Peer{Addr: c.from}), metadata.Pairs(":authority", c.authority))
		_, err := intercept(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/a.B/C"}, func(context.Context, any) (any, error) { return nil, nil })
		if got := status.Code(err); got != c.want {
			t.Errorf("%q from %s: got %v, want %v", c.authority, c.from.Network(), got, c.want)
		}
	}
}
