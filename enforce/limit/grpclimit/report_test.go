package grpclimit_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/adapt/adapttest"
)

func TestUnaryCallsAreReportedToABudgetWithAdapt(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: 1 << 62, Total: 10 * allocator.Unit, Classes: []allocator.Rate{10 * allocator.Unit}}})
	class, _ := limit.NewSet(limit.Config{Limits: limits{l}, Now: func() int64 { return 1 << 40 }}).Class("origin", "rpc")
	judge, cfg := adapttest.Adapt(l.Origin()), grpclimit.Config{Class: class}
	for _, code := range []codes.Code{codes.OK, codes.ResourceExhausted, codes.NotFound, codes.Canceled} {
		end := status.Error(code, "")
		_, served := cfg.UnaryServer()(t.Context(), nil, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { return nil, end })
		called := cfg.UnaryClient()(t.Context(), "", nil, nil, nil, func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return end })
		if status.Code(served) != code || status.Code(called) != code {
			t.Errorf("%v became %v and %v", code, served, called)
		}
	}
	if got := judge().Throttled; got != adapt.One/4 {
		t.Errorf("%d ppm throttled", got)
	}
}

func TestAClientPausesForTheDelayOfAnError(t *testing.T) {
	plain := status.New(codes.ResourceExhausted, "")
	detailed, _ := plain.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Minute)})
	for name, c := range map[string]struct {
		end     *status.Status
		trailer metadata.MD
		want    adapttest.Effect
	}{
		"RetryInfo": {detailed, nil, adapttest.Pauses},
		"pushback":  {plain, metadata.Pairs("grpc-retry-pushback-ms", "30000"), adapttest.Pauses},
		"no delay":  {plain, nil, adapttest.Throttles},
	} {
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
		l.Schedule().Set(0, []bucket.Step{{Until: 1 << 62, Total: 10 * allocator.Unit, Classes: []allocator.Rate{10 * allocator.Unit}}})
		class, _ := limit.NewSet(limit.Config{Limits: limits{l}, Now: func() int64 { return 1 << 40 }}).Class("origin", "rpc")
		judge, intercept := adapttest.Adapt(l.Origin()), grpclimit.Config{Class: class}.UnaryClient()
		for range adapttest.RefusalsForAPause {
			intercept(t.Context(), "", nil, nil, nil, func(_ context.Context, _ string, _, _ any, _ *grpc.ClientConn, opts ...grpc.CallOption) error {
				for _, opt := range opts {
					if o, ok := opt.(grpc.TrailerCallOption); ok {
						*o.TrailerAddr = c.trailer
					}
				}
				return c.end.Err()
			})
		}
		adapttest.Refusal{Name: name, Want: c.want}.Check(t, judge())
	}
}
