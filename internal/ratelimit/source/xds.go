package source

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// This file subscribes to the rate limit configuration on an xDS server, as Envoy Gateway and Envoy
// AI Gateway deliver it: over one aggregated stream, on which each response carries the entire
// state.
//
// The few messages are encoded and decoded by hand (xds_wire.go). The generated protobuf code would
// increase the memory use of every node, including nodes that never use xDS. It would also allocate
// all descriptors of a snapshot before their number could be checked, and a 64 MiB snapshot can
// hold 33 million empty ones.

const (
	method = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"

	// staleVersion is the version that the client reports after reconnecting. It matches no real
	// version, which forces the server to send its current state. The last accepted version could
	// match by accident, because a restarted server numbers its versions from 1 again. The empty
	// version could match too, because a snapshot without resources has that version.
	staleVersion = "stale"
)

// FollowXDS calls apply with each new snapshot, or with the reason why it is invalid, until ctx is
// canceled. It sends the server a matching ACK or NACK. apply is not called while the connection is
// down, so the last tree stays in use.
func FollowXDS(ctx context.Context, cfg XDS, apply func(*tree.Tree, error)) {
	if err := cfg.Validate(); err != nil {
		apply(nil, err)
		return
	}
	cfg.MaxBytes = cmp.Or(cfg.MaxBytes, defaultMaxBytes)
	cfg.RetryMin = cmp.Or(cfg.RetryMin, defaultRetryMin)
	cfg.RetryMax = max(cmp.Or(cfg.RetryMax, defaultRetryMax), cfg.RetryMin)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)).With("server", cfg.Address, "node_id", cfg.Node)
	f := follower{XDS: cfg, apply: apply}
	for wait := cfg.RetryMin; ; wait = min(2*wait, cfg.RetryMax) {
		received, err := f.stream(ctx)
		if ctx.Err() != nil {
			return
		}
		if received {
			wait = cfg.RetryMin
		}
		f.logOutage(err)
		clock.Sleep(ctx, wait-rand.N(wait/2+1))
	}
}

type follower struct {
	XDS
	apply func(*tree.Tree, error)

	lastDigest [sha256.Size]byte // digest of the last snapshot; zero before the first
	lastErr    error             // why the last snapshot was rejected, or nil

	lastWarned time.Time // when the current outage was last logged; zero while the stream works
}

// stream runs one connection until it fails, and reports whether the server sent any response.
func (f *follower) stream(ctx context.Context) (received bool, err error) {
	conn, err := f.connect()
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }() // fails only if the connection is already closed
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, metadata.New(f.Headers)))
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method,
		grpc.ForceCodecV2(codec{}), grpc.MaxCallRecvMsgSize(f.MaxBytes))
	if err != nil {
		return false, err
	}
	f.Log.Info("connected to the xDS server")
	req := request{node: f.Node, metadata: f.Metadata}
	if f.lastDigest != [sha256.Size]byte{} {
		req.version = staleVersion
	}
	for {
		_ = s.SendMsg(&req) // a send error ends the stream, and RecvMsg then returns the cause
		var r response
		if err := s.RecvMsg(&r); err != nil {
			return received, err
		}
		received = true
		f.lastWarned = time.Time{}
		changed := f.applyIfNew(&r)
		req.nonce, req.rejection = r.nonce, f.lastErr
		switch {
		case f.lastErr == nil:
			req.version = r.version
		case !changed:
			// Servers respond to a NACK by resending the same snapshot immediately, so pause to
			// avoid a busy loop.
			clock.Sleep(ctx, min(f.RetryMin, time.Second))
		}
	}
}

func (f *follower) connect() (*grpc.ClientConn, error) {
	creds, err := f.credentials()
	if err != nil {
		return nil, err
	}
	network, address := f.target()
	authority := address
	if network == "unix" {
		authority = "localhost"
	}
	// Use Go's dialer, whose TCP keep-alives detect a dead server host within minutes. With gRPC's
	// default dialer, detection takes hours. Frequent gRPC pings are no alternative, because
	// servers close connections that send them.
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return grpc.NewClient("passthrough:///"+authority, grpc.WithTransportCredentials(creds), grpc.WithContextDialer(dial))
}

// applyIfNew applies a snapshot, unless it equals the previous one.
func (f *follower) applyIfNew(r *response) (changed bool) {
	sum := r.sum()
	if sum == f.lastDigest {
		return false
	}
	var t *tree.Tree
	files, err := r.files()
	if err == nil {
		t, err = tree.New(files, f.Merge)
	}
	f.lastDigest, f.lastErr = sum, err
	f.apply(t, err)
	return true
}

// logOutage logs an outage when it begins, and then once a minute.
func (f *follower) logOutage(err error) {
	if time.Since(f.lastWarned) < time.Minute {
		return
	}
	f.lastWarned = time.Now()
	if status.Code(err) == codes.ResourceExhausted {
		f.lastDigest = [sha256.Size]byte{1} // matches no snapshot, so that the next one is applied
		f.apply(nil, fmt.Errorf("xDS server %s: %s", f.Address, status.Convert(err).Message()))
		return
	}
	f.Log.Warn("no connection to the xDS server; the limits stay as they are", "err", err)
}
