//go:build linux && frontends

package frontends

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/subak-io/subak/internal/sim/rig"
)

// envoyCluster is the part of the generated cluster that the mock of Envoy follows.
type envoyCluster struct {
	Assignment struct {
		Endpoints []struct {
			Priority int
			List     []struct {
				Endpoint struct {
					Unchecked *struct{} `yaml:"health_check_config"`
					Address   struct {
						Socket struct {
							Address string
							Port    int `yaml:"port_value"`
						} `yaml:"socket_address"`
					}
				}
				Metadata *struct{} // selects the transport socket
			} `yaml:"lb_endpoints"`
		}
	} `yaml:"load_assignment"`
	HealthChecks []envoyHealthCheck `yaml:"health_checks"`
	Matches      []struct {
		Socket struct {
			Config struct {
				SNI    string `yaml:"sni"`
				Common struct {
					Certificates []struct {
						Chain struct{ Filename string } `yaml:"certificate_chain"`
						Key   struct{ Filename string } `yaml:"private_key"`
					} `yaml:"tls_certificates"`
					Validation struct {
						CA struct{ Filename string } `yaml:"trusted_ca"`
					} `yaml:"validation_context"`
				} `yaml:"common_tls_context"`
			} `yaml:"typed_config"`
		} `yaml:"transport_socket"`
	} `yaml:"transport_socket_matches"`
}

type envoyHeader struct{ Key, Value string }

type envoyHealthCheck struct {
	Interval, Timeout time.Duration
	GRPC              struct {
		Metadata []struct{ Header envoyHeader } `yaml:"initial_metadata"`
	} `yaml:"grpc_health_check"`
}

type envoyEndpoint struct {
	conn     *grpc.ClientConn
	priority int
	// healthy ends at a failed health check, and with it the calls in flight.
	healthy atomic.Pointer[context.Context]
}

func (c *envoyCluster) connect(t *testing.T, m *machine) (all []*envoyEndpoint) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return m.dialer.dial(ctx, "tcp", address)
	}
	// Envoy connects again for the next request, whereas gRPC would back off for seconds.
	const reconnect = 20 * time.Millisecond
	params := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: reconnect, Multiplier: 1, MaxDelay: reconnect}, MinConnectTimeout: patience}
	ctx, cancel := context.WithCancel(context.Background())
	m.cluster.onClose(cancel)
	for _, level := range c.Assignment.Endpoints {
		for _, listed := range level.List {
			transport, at := insecure.NewCredentials(), listed.Endpoint.Address.Socket
			if listed.Metadata != nil {
				transport = credentials.NewTLS(c.tls(t))
			}
			conn, err := grpc.NewClient(fmt.Sprintf("passthrough:%s:%d", at.Address, at.Port),
				grpc.WithTransportCredentials(transport), grpc.WithContextDialer(dial), grpc.WithConnectParams(params))
			must(t, err)
			m.cluster.onClose(func() { conn.Close() })
			n := &envoyEndpoint{conn: conn, priority: level.Priority}
			n.healthy.Store(&ctx)
			if len(c.HealthChecks) > 0 && listed.Endpoint.Unchecked == nil {
				go n.watch(ctx, c.HealthChecks[0])
			}
			all = append(all, n)
		}
	}
	return all
}

func (c *envoyCluster) tls(t *testing.T) *tls.Config {
	given := c.Matches[0].Socket.Config
	pair, err := tls.LoadX509KeyPair(given.Common.Certificates[0].Chain.Filename, given.Common.Certificates[0].Key.Filename)
	must(t, err)
	roots, err := os.ReadFile(given.Common.Validation.CA.Filename)
	must(t, err)
	config := &tls.Config{ServerName: given.SNI, Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool(), MaxVersion: tls.VersionTLS12}
	config.RootCAs.AppendCertsFromPEM(roots)
	return config
}

func (n *envoyEndpoint) watch(ctx context.Context, check envoyHealthCheck) {
	for _, m := range check.GRPC.Metadata {
		ctx = metadata.AppendToOutgoingContext(ctx, m.Header.Key, m.Header.Value)
	}
	serves := func() bool {
		ctx, cancel := context.WithTimeout(ctx, check.Timeout)
		defer cancel()
		res, _ := grpc_health_v1.NewHealthClient(n.conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
		return res.GetStatus() == grpc_health_v1.HealthCheckResponse_SERVING
	}
	for ctx.Err() == nil {
		healthy, fail := context.WithCancel(ctx)
		n.healthy.Store(&healthy)
		for serves() {
			rig.Sleep(ctx, check.Interval)
		}
		fail()
		for ctx.Err() == nil && !serves() {
			rig.Sleep(ctx, check.Interval)
		}
	}
}
