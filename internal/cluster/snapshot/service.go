package snapshot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
)

// The methods that nodes call on each other. Requests and responses are msgpack, and unknown
// fields are ignored.
const (
	surveyMethod = "snapshot.survey"
	exportMethod = "snapshot.export"
	mergeMethod  = "snapshot.merge"
	flushMethod  = "snapshot.flush"
)

const (
	// Timeouts for the calls. A node that exceeds one is excluded from the rest of the save or
	// restore.
	surveyTimeout = 10 * time.Second
	batchTimeout  = 30 * time.Second
	flushTimeout  = 90 * time.Second

	// A call carries about batchBytes of chunks, and parallelCalls run at once. Together they bound
	// the memory of a save or a restore.
	batchBytes    = 1 << 20
	parallelCalls = 8
)

// RPC is the part of [peer.RPC] that a service uses.
type RPC interface {
	Call(ctx context.Context, peer, method string, request []byte) ([]byte, error)
	Handle(method string, h func(ctx context.Context, from string, request []byte) ([]byte, error))
}

// Config holds a service's settings and its dependencies on the node.
type Config struct {
	Cluster, Node, Release string
	Log                    *slog.Logger
	Driver                 *durable.Driver
	RPC                    RPC
	// Members returns the roster, or nil while the node has not joined a cluster.
	Members func() []string
	// Live returns the peers that are alive. A live peer may hold durable state even if it is not
	// in the roster.
	Live func() []string
	// Settings describes the cluster's present configuration.
	Settings func() Settings
}

// Service saves and restores snapshots at one node, and takes part when another node does. It is
// safe for concurrent use, and does nothing between calls.
type Service struct {
	cfg      Config
	handlers map[string]handler
	exports  exports
	verified verifiedFiles
	// restoring is true until a [Checkpointer] has finished its restore at startup.
	restoring atomic.Bool
}

type handler = func(ctx context.Context, from string, request []byte) ([]byte, error)

// Refusal is the error for a save or a restore that was rejected before it changed anything.
type Refusal string

func (r Refusal) Error() string { return string(r) }

const errNotJoined = Refusal("this node has not joined a cluster yet; wait until subak status says that it is ready, or ask another node")

// New returns a service, and registers its RPC handlers. Call it after [durable.Driver.Load].
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.handlers = map[string]handler{
		surveyMethod: serve(s.serveSurvey), exportMethod: serve(s.serveExport),
		mergeMethod: serve(s.serveMerge), flushMethod: serve(s.serveFlush),
	}
	for method, h := range s.handlers {
		cfg.RPC.Handle(method, h)
	}
	return s
}

// Close ends the exports that other nodes have begun here.
func (s *Service) Close() { s.exports.close() }

// kind is a kind of durable state together with its description.
type kind struct {
	durable.Description
	durable.Facts
}

// items returns the number of items in a chunk, or 1 if the kind does not implement
// durable.Countable.
func (k kind) items(chunk []byte) int {
	if countable, ok := k.Facts.(durable.Countable); ok {
		return countable.Items(chunk)
	}
	return 1
}

// kinds returns all kinds of durable state, in the order in which they are restored. The log of
// gaps (possible data losses) is last, so that a snapshot includes the losses that happen while it
// is being saved.
func (s *Service) kinds() (all []kind) {
	for _, k := range s.cfg.Driver.Kinds() {
		all = append(all, kind{k.Describe(), k})
	}
	return append(all, kind{durable.Description{Name: durable.GapLog, Noun: "the record of losses"}, s.cfg.Driver})
}

func (s *Service) kind(name string) (kind, error) {
	for _, k := range s.kinds() {
		if k.Name == name {
			return k, nil
		}
	}
	return kind{}, fmt.Errorf("release %s does not know the kind %q; upgrade the node", s.cfg.Release, name)
}

// serve adds the decoding and encoding to a handler.
func serve[Request, Response any](h func(context.Context, Request) (Response, error)) handler {
	return func(ctx context.Context, _ string, packed []byte) ([]byte, error) {
		var request Request
		if err := decode.Msgpack(packed, &request); err != nil {
			return nil, fmt.Errorf("cannot read the request: %w", err)
		}
		response, err := h(ctx, request)
		if err != nil {
			return nil, err
		}
		return pack(response), nil
	}
}

func pack(message any) []byte {
	b, _ := msgpack.Marshal(message) // cannot fail: only strings, numbers and bytes
	return b
}

// call runs a method at a node, which may be this one.
func call[Response any](ctx context.Context, s *Service, node, method string, request []byte) (response Response, err error) {
	timeout := batchTimeout
	switch method {
	case surveyMethod:
		timeout = surveyTimeout
	case flushMethod:
		timeout = flushTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var packed []byte
	if node != s.cfg.Node {
		packed, err = s.cfg.RPC.Call(ctx, node, method, request)
	} else if packed, err = s.handlers[method](ctx, node, request); err != nil {
		err = peer.RemoteError(err.Error())
	}
	if err != nil {
		return response, err
	}
	return response, decode.Msgpack(packed, &response)
}

// causeOf explains a failed call to an operator.
func causeOf(err error) string {
	if remote, ok := errors.AsType[peer.RemoteError](err); ok {
		return remote.Error()
	}
	return fmt.Sprintf("it does not answer (%v)", err)
}

// inParallel calls f for each node, for at most limit at once, and waits for all.
func inParallel(nodes []string, limit int, f func(i int, node string)) {
	var calls sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i, node := range nodes {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			f(i, node)
		})
	}
	calls.Wait()
}

func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
