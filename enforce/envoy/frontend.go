package envoy

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// Door is the gRPC frontend that implements RateLimitService for one server. Its Service is
// replaced when the rules or limiters change; calls in flight finish with the Service that they
// started with.
type Door struct {
	service atomic.Pointer[Service]
	calls   sync.Pool
}

// NewDoor returns a frontend that serves s.
func NewDoor(s *Service) *Door {
	d := &Door{}
	d.service.Store(s)
	return d
}

// Service returns the current service.
func (d *Door) Service() *Service { return d.service.Load() }

// Swap installs s and returns the previous service.
func (d *Door) Swap(s *Service) *Service { return d.service.Swap(s) }

// Register implements Part. The registrar must be that of this package's Server, because only its
// codec can decode a request into a call.
func (d *Door) Register(r grpc.ServiceRegistrar) {
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: ratelimitv3.RateLimitService_ServiceDesc.ServiceName,
		HandlerType: (*any)(nil),
		Methods:     []grpc.MethodDesc{{MethodName: "ShouldRateLimit", Handler: handle}},
		Metadata:    ratelimitv3.RateLimitService_ServiceDesc.Metadata,
	}, d)
}

// keepRaw is the largest buffer that a pooled call keeps.
const keepRaw = 16 << 10

// handle serves one RPC. codec.Marshal returns the call object to the pool.
func handle(srv any, ctx context.Context, receive func(any) error, _ grpc.UnaryServerInterceptor) (res any, err error) {
	d := srv.(*Door)
	c, _ := d.calls.Get().(*call)
	if c == nil {
		c = &call{}
	}
	c.pool = d
	s := d.service.Load()
	c.maxRead = s.maxDescriptorsRead()
	if s.deps.RateLimit != nil {
		defer func(began time.Time) { s.deps.RateLimit.Stats().RecordCall(time.Since(began)) }(time.Now())
	}
	if err := receive(c); err != nil {
		s.counters.malformed.Add(1)
		return nil, err
	}
	defer func() {
		if p := recover(); p != nil {
			s.counters.panics.Add(1)
			res, err = nil, recovered(s.deps.Log, p)
		}
	}()
	if err := s.serveAny(ctx, c); err != nil {
		return nil, err
	}
	return c, nil
}

// recovered logs a panic and returns the error for the client.
func recovered(log *slog.Logger, p any) error {
	if log != nil {
		log.Error("envoy frontend: a call panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
	}
	return status.Error(codes.Internal, "internal error")
}

// codec is gRPC's protobuf codec, except that it reads and writes a call directly.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

func (k codec) Unmarshal(data mem.BufferSlice, v any) error {
	c, ok := v.(*call)
	if !ok {
		return k.CodecV2.Unmarshal(data, v)
	}
	c.raw = c.raw[:0]
	for _, b := range data {
		c.raw = append(c.raw, b.ReadOnlyData()...)
	}
	return c.decode()
}

func (k codec) Marshal(v any) (mem.BufferSlice, error) {
	c, ok := v.(*call)
	if !ok {
		return k.CodecV2.Marshal(v)
	}
	b := append(make([]byte, 0, len(c.out)), c.out...) // copy, because the transport retains the slice
	c.pool.put(c)
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (d *Door) put(c *call) {
	if cap(c.raw) <= keepRaw && cap(c.out) <= keepRaw {
		d.calls.Put(c)
	}
}
