package source

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func mustValue[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// issue creates a certificate for name. If by is nil, it creates a certificate authority.
func issue(name string, by *tls.Certificate) *tls.Certificate {
	public, private, _ := ed25519.GenerateKey(nil)
	leaf := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true}
	leaf.Subject.CommonName = name
	if by == nil {
		leaf.IsCA = true
		by = &tls.Certificate{Leaf: leaf, PrivateKey: private}
	}
	der := mustValue(x509.CreateCertificate(rand.Reader, leaf, by.Leaf, public, by.PrivateKey))
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: mustValue(x509.ParseCertificate(der))}
}

// events is a list that a test can wait on.
type events[T any] struct {
	mu   sync.Mutex
	list []T
}

func (e *events[T]) add(v T) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = append(e.list, v)
}

// await consumes events until one satisfies fits. If fits is nil, it returns the next event.
func (e *events[T]) await(t *testing.T, fits func(T) bool) (v T) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		e.mu.Lock()
		some := len(e.list) > 0
		if some {
			v, e.list = e.list[0], e.list[1:]
		}
		e.mu.Unlock()
		if !some {
			<-tick.C
		} else if fits == nil || fits(v) {
			return v
		}
	}
	t.Fatalf("nothing that fits came; the last was %v", v)
	return v
}

type verdict struct {
	tree *tree.Tree
	err  error
}

// controlPlane is a go-control-plane server, configured as in Envoy Gateway, with the matching
// client settings.
type controlPlane struct {
	t   *testing.T
	cfg XDS

	cache cache.SnapshotCache
	stop  func()

	requests events[*discovery.DiscoveryRequest]
	headers  events[metadata.MD]
	verdicts events[verdict]
	logs     events[string]
}

func newControlPlane(t *testing.T) *controlPlane {
	// Use a unix socket, because another test could take a TCP port while the server restarts.
	dir := mustValue(os.MkdirTemp("", "xds"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	p := &controlPlane{t: t}
	p.cfg = XDS{
		Address: "unix://" + filepath.Join(dir, "s"), Node: "limiter", TLS: true, ServerName: "plane",
		CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"), CAFile: filepath.Join(dir, "ca.crt"),
		RetryMin: time.Millisecond, RetryMax: 20 * time.Millisecond, Log: slog.New(slog.NewTextHandler(p, nil)),
	}
	return p
}

func (p *controlPlane) Write(line []byte) (int, error) {
	p.logs.add(string(line))
	return len(line), nil
}

// trust gives the client a certificate signed by issuer, and makes the client trust the authority
// trusted.
func (p *controlPlane) trust(issuer, trusted *tls.Certificate) {
	client := issue("limiter", issuer)
	for name, block := range map[string]*pem.Block{
		p.cfg.CertFile: {Type: "CERTIFICATE", Bytes: client.Leaf.Raw},
		p.cfg.KeyFile:  {Type: "PRIVATE KEY", Bytes: mustValue(x509.MarshalPKCS8PrivateKey(client.PrivateKey))},
		p.cfg.CAFile:   {Type: "CERTIFICATE", Bytes: trusted.Leaf.Raw},
	} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			p.t.Fatal(err)
		}
	}
}

// serve starts a server with an empty cache. If ca is nil, the server does not use TLS.
func (p *controlPlane) serve(ca *tls.Certificate) {
	var options []grpc.ServerOption
	if ca != nil {
		pool := x509.NewCertPool()
		pool.AddCert(ca.Leaf)
		options = append(options, grpc.Creds(credentials.NewTLS(&tls.Config{
			Certificates: []tls.Certificate{*issue("plane", ca)}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
		})))
	}
	g := grpc.NewServer(append(options, grpc.WaitForHandlers(true))...)
	p.cache = cache.NewSnapshotCache(false, cache.IDHash{}, nil)
	discovery.RegisterAggregatedDiscoveryServiceServer(g, server.NewServer(p.t.Context(), p.cache, server.CallbackFuncs{
		StreamOpenFunc: func(ctx context.Context, _ int64, _ string) error {
			md, _ := metadata.FromIncomingContext(ctx)
			p.headers.add(md)
			return nil
		},
		StreamRequestFunc: func(_ context.Context, _ int64, r *discovery.DiscoveryRequest) error {
			p.requests.add(proto.CloneOf(r))
			return nil
		},
	}))
	l := mustValue(net.Listen(p.cfg.target()))
	if l.Addr().Network() == "tcp" {
		p.cfg.Address = "dns:///" + l.Addr().String()
	}
	var serving sync.WaitGroup
	serving.Go(func() { g.Serve(l) })
	p.stop = func() { g.Stop(); serving.Wait() }
	p.t.Cleanup(p.stop)
}

// set publishes a snapshot. Like Envoy Gateway it leaves the type out if there are no resources.
func (p *controlPlane) set(version string, resources ...types.Resource) {
	all := map[resource.Type][]types.Resource{}
	if len(resources) > 0 {
		all[resource.RateLimitConfigType] = resources
	}
	if err := p.cache.SetSnapshot(p.t.Context(), "limiter", mustValue(cache.NewSnapshot(version, all))); err != nil {
		p.t.Fatal(err)
	}
}

func (p *controlPlane) follow() {
	var following sync.WaitGroup
	cfg := p.cfg
	following.Go(func() {
		FollowXDS(p.t.Context(), cfg, func(t *tree.Tree, err error) { p.verdicts.add(verdict{t, err}) })
	})
	p.t.Cleanup(following.Wait)
}

// started returns a running control plane, to which a client with a valid certificate subscribes.
func started(t *testing.T, change func(*XDS)) (*controlPlane, *tls.Certificate) {
	p, ca := newControlPlane(t), issue("authority", nil)
	change(&p.cfg)
	p.trust(ca, ca)
	p.serve(ca)
	p.follow()
	return p, ca
}
