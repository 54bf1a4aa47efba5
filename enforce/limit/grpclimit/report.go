package grpclimit

import (
	"context"
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/adapt"
)

// charged is what an admitted RPC has paid to. class is nil if only its keys have paid.
type charged struct {
	class *limit.Class
	call  limit.Call
}

func (c *charged) adapts() bool { return c.class != nil && c.class.Adapts() }

// report runs a unary call as an attempt at the origin. Streams are not reported: they last as
// long as their clients like.
func (c *charged) report(ctx context.Context, method string, fields metadata.MD, run func() error) error {
	if from := addressOf(ctx); c.call.Tenant == "" && c.call.Key == "" && from.IsValid() {
		c.call.Key = from.String() // so that one client's errors do not slow the others
	}
	var answer limit.Answer
	header := make(http.Header, len(fields))
	for name, values := range fields {
		header[http.CanonicalHeaderKey(name)] = values
	}
	attempt := c.class.BeginRequest(c.call, limit.Request{Path: method, Header: header})
	defer func() { attempt.End(answer) }() // a panic says nothing
	err := run()
	switch verdict := adapt.VerdictOfGRPC(int(status.Code(err))); {
	case errors.Is(ctx.Err(), context.Canceled):
	case verdict == adapt.Served:
		answer.Status = http.StatusOK
	case status.Code(err) == codes.ResourceExhausted:
		answer.Status = http.StatusTooManyRequests
	case verdict == adapt.Throttled:
		answer.Status = http.StatusServiceUnavailable
	default:
		answer.Err = err
	}
	return err
}
