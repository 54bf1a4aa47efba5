package envoy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/tap"

	"github.com/subak-io/subak/internal/base/socket"
)

// Part is a gRPC service that a Server offers. A part with long-lived streams should end them when
// the server's Shutdown begins. Streams that are still open at Shutdown's deadline are aborted.
type Part interface {
	Register(grpc.ServiceRegistrar)
}

// ServerConfig describes a gRPC server for Envoys. Zero values are safe defaults.
type ServerConfig struct {
	// TLS, if set, is required on every connection.
	TLS *tls.Config
	// Ready returns the node's readiness and, if false, the reason. nil means always ready.
	Ready func() (bool, string)
	// Screen, if set, sees the metadata and the peer of each call before it begins, and refuses it by
	// returning a gRPC status. It must not block, because the connection's other calls wait meanwhile.
	Screen func(ctx context.Context, method string) error
	// MessageBytes is the largest message accepted; 0 means 1 MiB. A larger call fails, and
	// an Envoy that fails open admits its request. So keep it well above Envoy's limit on
	// request headers, 60 KiB.
	MessageBytes int
	// Streams is the number of calls in flight on one connection; more wait at
	// the client. 0 means 1024.
	Streams int
	// Connections is the number of connections; more wait to be accepted. 0
	// means 4096.
	Connections int
	// IdleTimeout closes a connection without calls. 0 means never, because an Envoy keeps its
	// connection for as long as it runs.
	IdleTimeout time.Duration
	// MaxAge is the approximate age at which a connection's client is asked to reconnect, so that
	// it discovers new servers; 0 means never. Calls that are still running MaxAgeGrace later are
	// aborted.
	MaxAge, MaxAgeGrace time.Duration
	// Log gets panics of calls, with their stack; nil discards.
	Log *slog.Logger
}

const (
	handshakeMax = 10 * time.Second // for the TLS and HTTP/2 handshakes of a new connection
	pingAfter    = 30 * time.Second // idle time before a ping, to detect dead peers
	pingTimeout  = 10 * time.Second
	pingMin      = 5 * time.Second // minimum time between a client's pings
	headBytes    = 16 << 10
	// The flow control windows are fixed, because to size them dynamically gRPC would send a ping
	// after nearly every call. gRPC still extends a stream's window for a message that exceeds it.
	streamWindow, connWindow = 64 << 10, 4 << 20
	// workers is the number of long-lived handler goroutines, which keep their stacks between
	// calls. Growing a new stack takes an eighth of a call's CPU time. A call that finds no idle
	// worker gets its own goroutine.
	workers = 32
)

// Server is a gRPC server with the health and reflection services. The health status follows
// ServerConfig.Ready, for the entire server ("") and for every part by name.
type Server struct {
	plan   *serverPlan
	once   sync.Once // guards build
	grpc   *grpc.Server
	health *health
	conns  int
}

type serverPlan struct {
	ServerConfig
	parts []Part
}

// NewServer returns a server that offers parts; it starts nothing yet.
func NewServer(cfg ServerConfig, parts ...Part) *Server {
	return &Server{plan: &serverPlan{cfg, parts}, conns: cmp.Or(max(cfg.Connections, 0), 4096)}
}

// build creates the grpc.Server on first use, because creating one starts its worker goroutines.
func (s *Server) build() {
	s.once.Do(func() {
		s.grpc = grpc.NewServer(s.plan.options()...)
		for _, p := range s.plan.parts {
			p.Register(s.grpc)
		}
		s.health = newHealth(s.plan.Ready, s.grpc.GetServiceInfo())
		for _, p := range s.plan.parts {
			if d, ok := p.(*Door); ok && d.Service().deps.RateLimit != nil {
				s.health.names[treeHealthName] = true
			}
		}
		grpc_health_v1.RegisterHealthServer(s.grpc, s.health)
		reflection.Register(s.grpc)
	})
}

func (c ServerConfig) options() []grpc.ServerOption {
	opts := []grpc.ServerOption{
		grpc.ForceServerCodecV2(newCodec()),
		grpc.MaxRecvMsgSize(cmp.Or(max(c.MessageBytes, 0), 1<<20)),
		grpc.MaxConcurrentStreams(uint32(cmp.Or(max(c.Streams, 0), 1024))),
		grpc.NumStreamWorkers(workers),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.MaxHeaderListSize(headBytes),
		grpc.ConnectionTimeout(handshakeMax),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingMin, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: c.IdleTimeout, MaxConnectionAge: c.MaxAge, MaxConnectionAgeGrace: c.MaxAgeGrace, Time: pingAfter, Timeout: pingTimeout,
		}),
		grpc.UnaryInterceptor(c.rescueUnary),
		grpc.StreamInterceptor(c.rescueStream),
	}
	if c.Screen != nil {
		opts = append(opts, grpc.InTapHandle(func(ctx context.Context, call *tap.Info) (context.Context, error) {
			return ctx, c.Screen(ctx, call.FullMethodName)
		}))
	}
	if c.TLS != nil {
		opts = append(opts, grpc.Creds(credentials.NewTLS(c.TLS)))
	}
	return opts
}

func (c ServerConfig) rescueUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (res any, err error) {
	defer func() {
		if p := recover(); p != nil {
			res, err = nil, recovered(c.Log, p)
		}
	}()
	return next(ctx, req)
}

func (c ServerConfig) rescueStream(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = recovered(c.Log, p)
		}
	}()
	return next(srv, ss)
}

// Listen opens "IP:PORT" or "unix:PATH". A stale socket file is replaced. A new socket file is
// accessible to its owner and group.
func Listen(ctx context.Context, address string) (net.Listener, error) {
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		return socket.Listen(ctx, path)
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", address)
}

// Serve accepts connections until Shutdown or Close, and returns nil then.
func (s *Server) Serve(l net.Listener) error {
	s.build()
	err := s.grpc.Serve(netutil.LimitListener(socket.Direct(l), s.conns))
	if errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}

// ServeOthers serves a further listener, whose clients the caller has authenticated.
func (s *Server) ServeOthers(l net.Listener) error {
	s.build()
	return s.grpc.Serve(l)
}

// Shutdown reports not ready, stops accepting connections and calls, and waits for calls in flight.
// If ctx ends first, it aborts the remaining calls and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.build()
	s.health.close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.grpc.GracefulStop()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		go s.grpc.Stop() // Stop and GracefulStop both block until the last handler returns
		return ctx.Err()
	}
}

// Close closes all connections immediately.
func (s *Server) Close() {
	s.build()
	s.health.close()
	s.grpc.Stop()
}
