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

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// This part follows the configuration of envoyproxy/ratelimit on an xDS server, as Envoy
// Gateway and Envoy AI Gateway deliver it: one aggregated stream, on which each response is
// the whole state.
//
// It reads and writes the few messages itself. Their generated code would add to the memory
// of every node, also of those that never use it.

const (
	method = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"

	// staleVersion is what a new stream claims to have, so that the server sends its state in
	// any case. The true version will not do, because a restarted server counts from 1 again.
	// Nor will none, because that is the version of a snapshot without resources.
	staleVersion = "stale"
)

// FollowXDS calls apply with each new snapshot, or with the reason why it is refused, until ctx
// ends. The server learns the same verdict. While there is no connection nothing is called,
// so the last tree stays in force.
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
		pause(ctx, wait-rand.N(wait/2+1))
	}
}

type follower struct {
	XDS
	apply func(*tree.Tree, error)

	lastDigest [sha256.Size]byte // the last snapshot; zero before the first
	lastErr    error             // on that snapshot

	lastWarned time.Time // zero while the stream works
}

// stream serves one connection until it fails, and reports whether the server sent anything.
func (f *follower) stream(ctx context.Context) (received bool, err error) {
	conn, err := f.connect()
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }() // it fails only if it is closed already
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
		_ = s.SendMsg(&req) // a failure ends the stream, and RecvMsg has its cause
		var r response
		if err := s.RecvMsg(&r); err != nil {
			return received, err
		}
		received, f.lastWarned = true, time.Time{}
		changed := f.applyIfNew(&r)
		req.nonce, req.rejection = r.nonce, f.lastErr
		switch {
		case f.lastErr == nil:
			req.version = r.version
		case !changed:
			// Servers answer a refusal with the same snapshot at once.
			pause(ctx, min(f.RetryMin, time.Second))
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
	// Go's dialer probes an idle connection, so a server whose machine has vanished is
	// noticed in minutes. gRPC's own takes hours, and servers punish frequent pings.
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return grpc.NewClient("passthrough:///"+authority, grpc.WithTransportCredentials(creds), grpc.WithContextDialer(dial))
}

// applyIfNew applies a snapshot, unless it is the last one again.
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
		f.lastDigest = [sha256.Size]byte{1} // whatever comes next is news
		f.apply(nil, fmt.Errorf("xDS server %s: %s", f.Address, status.Convert(err).Message()))
		return
	}
	f.Log.Warn("no connection to the xDS server; the limits stay as they are", "err", err)
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}
