package frontend

import (
	"context"
	"crypto/x509"
	"net"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/internal/base/failover"
)

// remoteEnvoy is the connection of another node's Envoy. It fails as soon as the node would decline a new one.
type remoteEnvoy struct {
	net.Conn
	proxies *remoteProxies
	chain   []*x509.Certificate
}

func (c *remoteEnvoy) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if _, ok := c.proxies.frontendOf(c.chain, c.RemoteAddr().String()); !ok {
		return 0, net.ErrClosed
	}
	return n, err
}

// remoteEnvoyAddr leads from a call to its connection, of which gRPC reveals only the addresses.
type remoteEnvoyAddr struct {
	net.Addr
	proxies *remoteProxies
}

func (c *remoteEnvoy) LocalAddr() net.Addr { return remoteEnvoyAddr{c.Conn.LocalAddr(), c.proxies} }

var errRecovering = status.Error(codes.Unavailable, "this node was stalled a moment ago")

// screenEnvoy does for gRPC what [listener.ServeHTTP] and the gate's test for stale checks do for HTTP. A node that
// resumes finds calls in its sockets that other nodes have decided meanwhile, and must not count them again.
func (d *Deps) screenEnvoy(ctx context.Context, method string) error {
	if d.Recovering != nil && d.Recovering() && len(metadata.ValueFromIncomingContext(ctx, failover.OtherNodesMetadata)) > 0 {
		return errRecovering
	}
	if from, ok := peer.FromContext(ctx); ok && method != grpc_health_v1.Health_Check_FullMethodName {
		if remote, ok := from.LocalAddr.(remoteEnvoyAddr); ok && remote.proxies.arrives() {
			go remote.proxies.onArrival() // it takes the manager's lock, which a reload holds
		}
	}
	return nil
}
