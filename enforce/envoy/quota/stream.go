package quota

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// closeStreams ends all streams.
func (s *Service) closeStreams() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.outs {
		o.close()
	}
}

// cutOff returns the gRPC error for a stream that the service has closed.
func (s *Service) cutOff() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.planner.stopped {
		return status.Error(codes.Unavailable, "shutting down")
	}
	return status.Error(codes.Unavailable, "the client did not read its assignments in time")
}

// StreamRateLimitQuotas serves the RLQS stream of one Envoy.
func (s *Service) StreamRateLimitQuotas(stream grpc.BidiStreamingServer[pb.RateLimitQuotaUsageReports, pb.RateLimitQuotaResponse]) error {
	first, err := stream.Recv()
	if err != nil {
		return ended(err)
	}
	id, o := s.open(first, caller(stream.Context()))
	if o == nil {
		return status.Error(codes.ResourceExhausted, "too many quota streams, or shutting down")
	}
	defer s.close(id)
	reading := make(chan error, 1)
	go func() { // ends with the stream's context, which ends with this call
		for {
			m, err := stream.Recv()
			if err != nil {
				reading <- err
				return
			}
			s.report(id, m)
		}
	}()
	for {
		select {
		case err := <-reading:
			return ended(err)
		case <-o.gone:
			return s.cutOff()
		case b := <-o.batches:
			if s.deps.Now() > b.leaveBy {
				s.mu.Lock()
				s.lateLocked(b.actions)
				s.mu.Unlock()
				continue
			}
			if err := stream.Send(respond(b.actions)); err != nil {
				return err
			}
		}
	}
}

// caller returns the identity of an Envoy: its IP address and the name in NameField. A remote Envoy
// without a name gets the identity unrecognised, because its address may be that of a load balancer
// that moves Envoys between nodes. Resuming one Envoy's assignment for another would exceed the
// budget.
func caller(ctx context.Context) string {
	var host string
	if p, ok := peer.FromContext(ctx); ok {
		host, _, _ = net.SplitHostPort(p.Addr.String()) // empty for a Unix socket
	}
	name := metadata.ValueFromIncomingContext(ctx, NameField)
	if len(name) == 0 && host != "" && !net.ParseIP(host).IsLoopback() {
		return unrecognised
	}
	return fmt.Sprintf("%s %q", host, name)
}

func ended(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *Service) open(first *pb.RateLimitQuotaUsageReports, envoy string) (int64, *sendQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastID++
	if !s.planner.open(s.lastID, first.GetDomain(), envoy) {
		return 0, nil
	}
	o := &sendQueue{batches: make(chan batch, batchesMax), gone: make(chan struct{})}
	s.outs[s.lastID] = o
	s.take(s.lastID, first)
	return s.lastID, o
}

func (s *Service) report(id int64, m *pb.RateLimitQuotaUsageReports) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.take(id, m)
}

// take passes usage reports to the planner. s.mu must be held.
func (s *Service) take(id int64, m *pb.RateLimitQuotaUsageReports) {
	now := s.deps.Now()
	if st := s.planner.streams[id]; st != nil {
		st.full = ""
	}
	for i, u := range m.GetBucketQuotaUsages() {
		if i < reportsEach {
			s.planner.report(now, id, u)
		}
	}
	s.wake()
}

func (s *Service) close(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.outs, id)
	s.planner.close(s.deps.Now(), id)
	s.wake()
}
