package grpclimit

import (
	"context"
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/enforce/internal/grpcdelay"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/adapt"
)

// charged records the class and call that an admitted RPC was charged as. class is nil if only key
// limits were charged.
type charged struct {
	class     *limit.Class
	call      limit.Call
	holds     keyapi.OpenHolds // nil if there are none
	continued bool             // the charge is for a further message of a stream
}

func (c *charged) adapts() bool { return c.class != nil && c.class.Adapts() }

// report runs a unary call and reports its outcome for rate adaptation. Streams are not reported,
// because their clients control how long they last.
func (c *charged) report(ctx context.Context, method string, fields metadata.MD, run func() (trailer metadata.MD, _ error)) error {
	if from := addressOf(ctx); c.call.Tenant == "" && c.call.Key == "" && from.IsValid() {
		// Identify the caller by its address, so that one client's errors do not lower the rate for
		// all clients.
		c.call.Key = from.String()
	}
	var answer limit.Answer
	header := make(http.Header, len(fields))
	for name, values := range fields {
		header[http.CanonicalHeaderKey(name)] = values
	}
	attempt := c.class.BeginRequest(c.call, limit.Request{Path: method, Header: header})
	defer func() { attempt.End(answer) }() // after a panic, answer is the zero value, which End ignores
	trailer, err := run()
	switch verdict := adapt.VerdictOfGRPC(int(status.Code(err))); {
	case errors.Is(ctx.Err(), context.Canceled):
		answer.Err = context.Canceled
	case verdict == adapt.Served:
		answer.Status = http.StatusOK
	case status.Code(err) == codes.ResourceExhausted:
		answer.Status = http.StatusTooManyRequests
	case verdict == adapt.Throttled:
		answer.Status = http.StatusServiceUnavailable
	default:
		answer.Err = err
	}
	if err != nil {
		pushback := http.Header{"Grpc-Retry-Pushback-Ms": trailer.Get("grpc-retry-pushback-ms")}
		answer.Header = adapt.WithDelay(pushback, grpcdelay.Of(status.Convert(err).Proto()))
	}
	return err
}
