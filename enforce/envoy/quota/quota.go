package quota

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/enforce"
)

// Service is the frontend for the quota protocols. It implements envoy.Part.
type Service struct {
	pb.UnimplementedRateLimitQuotaServiceServer
	deps   Deps
	intake intake

	mu          sync.Mutex
	planner     *planner
	outs        map[int64]*sendQueue // by stream
	lastID      int64
	persisted   []Assignment
	persistedAt int64
	unsaved     bool // the last plan could not be persisted
	plannedAt   int64
	suspended   bool
	kick        chan struct{} // capacity 1: there is something to plan
}

// sendQueue holds the batches waiting to be sent on one stream.
type sendQueue struct {
	batches  chan batch
	queuedAt int64         // when a batch was last enqueued successfully; guarded by Service.mu
	gone     chan struct{} // closed when the stream is to be cut off
	cut      sync.Once
}

func (o *sendQueue) close() { o.cut.Do(func() { close(o.gone) }) }

// batch is one response, and the deadline by which it must be sent.
type batch struct {
	actions []action
	leaveBy int64
}

const (
	turnEvery       = 50 * time.Millisecond
	persistInterval = int64(time.Second)
	batchesMax      = 8 // queued batches per stream
	// stuckMax is how long a stream's send queue may stay full before the stream is closed. Closing
	// it sooner would not help, because Envoy reconnects only with its next report.
	stuckMax    = int64(ReportInterval)
	reportsEach = 1 << 14
)

// New returns a service. Run must be running for it to assign anything.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("quota %q: %w", cfg.Name, err)
	}
	p := newPlanner(cfg.withDefaults(), deps.Limits)
	p.limit = deps.Limit
	p.onCut = deps.OnCut
	p.onFull = deps.OnFull
	p.wholeBursts = deps.WholeBursts
	p.inherit(deps.Former, deps.FormerAt)
	p.lastResponse = rand.Int64N(1 << 45) // start at a random number, so that acknowledgements from before a restart match nothing
	return &Service{
		deps: deps, planner: p,
		outs: map[int64]*sendQueue{}, kick: make(chan struct{}, 1),
	}, nil
}

// Renew switches to a new configuration or new limiters; call it whenever the limiters are
// replaced. Streams stay open, and existing assignments expire as usual. A bucket that now matches
// a different target is abandoned, and Envoy reports it again. On error nothing changes.
func (s *Service) Renew(cfg Config, limits enforce.Limits) error {
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("quota %q: %w", cfg.Name, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	cfg.Name = s.planner.cfg.Name
	s.planner.renew(s.deps.Now(), cfg.withDefaults(), limits)
	s.wake()
	return nil
}

// Register implements envoy.Part.
func (s *Service) Register(r grpc.ServiceRegistrar) { pb.RegisterRateLimitQuotaServiceServer(r, s) }

func (s *Service) wake() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// Run plans and sends assignments until ctx ends, and then returns nil. Outstanding assignments are
// left to expire; see Drain.
func (s *Service) Run(ctx context.Context) error {
	timer := time.NewTimer(turnEvery)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		if s.turn() {
			timer.Reset(turnEvery)
			continue
		}
		select { // no data plane is connected, so sleep until one reports
		case <-ctx.Done():
			return nil
		case <-s.kick:
			timer.Reset(0)
		}
	}
}

// turn runs one planning round and queues its actions. It reports whether another round is needed
// even without a new report.
func (s *Service) turn() (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.kick:
	default:
	}
	if s.suspended {
		return false
	}
	now := s.deps.Now()
	if p := s.planner; len(p.streams) == 0 && len(p.proxies) > 0 && now-s.plannedAt < int64(2*pollInterval) {
		s.feed(now) // the proxies' polls already trigger planning often enough
		return true
	}
	return s.turnLocked(now)
}

func (s *Service) turnLocked(now int64) (more bool) {
	actions := s.planner.turn(now)
	s.plannedAt, s.unsaved = now, !s.persist(now)
	if s.unsaved {
		s.planner.markUnsent(now, actions)
		return true
	}
	leaveBy := now + s.planner.t.transit/2
	for i, j := 0, 0; i < len(actions); i = j {
		for j < len(actions) && actions[j].stream == actions[i].stream && actions[j].order == actions[i].order {
			j++
		}
		o := s.outs[actions[i].stream.id]
		if o == nil {
			continue
		}
		select {
		case o.batches <- batch{actions[i:j], leaveBy}:
			o.queuedAt = now
		default:
			s.lateLocked(actions[i:j])
			if now-o.queuedAt > stuckMax {
				o.close()
			}
		}
	}
	return !s.planner.idle(now)
}

// persist passes the assignments to Deps.Note if they have changed or persistInterval has passed.
// It reports whether they may be sent.
func (s *Service) persist(now int64) bool {
	if s.deps.Note == nil {
		return true
	}
	all := s.planner.assignments()
	if now-s.persistedAt < persistInterval && slices.Equal(all, s.persisted) {
		return true
	}
	if !s.deps.Note(all) {
		return false
	}
	s.persisted, s.persistedAt = all, now
	return true
}

// lateLocked drops actions that missed their send deadline, and marks them to be planned again. A
// late assignment would stay in force at the Envoy for longer than the node reserves its rate.
func (s *Service) lateLocked(actions []action) {
	s.planner.counters.late++
	s.planner.markUnsent(s.deps.Now(), actions)
}

func respond(actions []action) *pb.RateLimitQuotaResponse {
	r := &pb.RateLimitQuotaResponse{BucketAction: make([]*pb.RateLimitQuotaResponse_BucketAction, len(actions))}
	for i, a := range actions {
		r.BucketAction[i] = a.proto()
	}
	return r
}

func (a *action) proto() *pb.RateLimitQuotaResponse_BucketAction {
	out := &pb.RateLimitQuotaResponse_BucketAction{BucketId: a.id}
	if a.verb == abandon {
		out.BucketAction = &pb.RateLimitQuotaResponse_BucketAction_AbandonAction_{AbandonAction: &pb.RateLimitQuotaResponse_BucketAction_AbandonAction{}}
		return out
	}
	strategy := a.grant.strategy()
	if a.verb == allow {
		strategy = blanket(typev3.RateLimitStrategy_ALLOW_ALL)
	}
	out.BucketAction = &pb.RateLimitQuotaResponse_BucketAction_QuotaAssignmentAction_{
		QuotaAssignmentAction: &pb.RateLimitQuotaResponse_BucketAction_QuotaAssignmentAction{
			AssignmentTimeToLive: durationpb.New(time.Duration(a.ttl)), RateLimitStrategy: strategy,
		},
	}
	return out
}

// Drain stops assigning, and returns when all assignments have expired, which takes at most TTL
// plus Transit, or with ctx's error. It then closes the streams, so that a server's shutdown need
// not wait for them. Run must be running. After Suspend it returns immediately.
func (s *Service) Drain(ctx context.Context) error {
	defer s.closeStreams()
	s.mu.Lock()
	s.planner.stopped = true
	if !s.suspended {
		s.turnLocked(s.deps.Now()) // releases rate that was reserved but not yet assigned
	}
	s.wake()
	s.mu.Unlock()
	ticker := time.NewTicker(turnEvery)
	defer ticker.Stop()
	for {
		s.mu.Lock()
		done := s.suspended || s.planner.outstanding(s.deps.Now()) == 0
		s.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

// Suspend closes all streams and stops assigning. Envoys keep their assignments until they expire,
// and after a restart the node can resume those saved by Deps.Note.
func (s *Service) Suspend() {
	s.mu.Lock()
	s.suspended, s.planner.stopped = true, true
	s.mu.Unlock()
	s.closeStreams()
}

// Feed passes to the limiters the portion of the reported usage counts that is due by now. Call it
// just before the node samples demand. If counts were passed on only in planning rounds, they would
// look like bursts, and the demand estimate would be slow to follow real changes. Feed never
// blocks.
func (s *Service) Feed() {
	if s.mu.TryLock() {
		defer s.mu.Unlock()
		s.feed(s.deps.Now())
	}
}

func (s *Service) feed(now int64) {
	for _, x := range s.planner.active {
		x.feedDemand(now)
	}
}
