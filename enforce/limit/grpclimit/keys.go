package grpclimit

import (
	"context"
	"net/http"
	"net/netip"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/keyapi"
)

// payKeys charges a server's RPC to the key limits that match it.
func (c *Config) payKeys(ctx context.Context, keys keyapi.Check, method string, to *charged) error {
	class, call := to.class, &to.call
	r := keyapi.Request{HTTP: asRequest(ctx, method), TrustedHops: c.TrustedHops, Tenant: call.Tenant, Cost: call.Cost, Continued: to.continued}
	if class != nil {
		r.Budget = class.Budget()
	}
	result, ok := keys.PayFor(ctx, r)
	switch {
	case ok:
		return nil
	case result.Problem != "":
		return status.Error(codes.InvalidArgument, "subak: "+result.Problem)
	case class != nil:
		d := class.Probe(*call)
		if b := d.Binding(); result.OutlastedBy(&b) {
			return refuse(ctx, class, d)
		}
	}
	b := result.Limit
	_ = grpc.SetTrailer(ctx, metadata.Pairs(answer.PushbackField, answer.Pushback(b.Cause.Final(), b.Reset))) // fails only outside a server's stream
	return exhausted(string(answer.AppendName(nil, result.Name, &b)), result.Answers.Detail(b, 0), b.Cause.String(), &b, b.Cause.Final())
}

// whileHolding runs an RPC's handler, and then settles the RPC's holds. After a panic or a
// cancellation the status is unknown, so the RPC stays charged.
func (c *charged) whileHolding(ctx context.Context, handle func() error) error {
	if c.holds == nil {
		return handle()
	}
	defer c.holds.End()
	err := handle()
	if ctx.Err() == nil {
		c.holds.SetStatus(keyapi.StatusOfGRPC(int(status.Code(err))))
	}
	return err
}

// asRequest converts an RPC to the HTTP request that a Subak listener would see.
func asRequest(ctx context.Context, method string) *http.Request {
	r := &http.Request{Method: http.MethodPost, RequestURI: method, Header: http.Header{}}
	if from := addressOf(ctx); from.IsValid() {
		r.RemoteAddr = netip.AddrPortFrom(from, 0).String()
	}
	md, _ := metadata.FromIncomingContext(ctx)
	for name, values := range md {
		if name != ":authority" {
			r.Header[http.CanonicalHeaderKey(name)] = values
		} else if len(values) > 0 && (r.RemoteAddr != "" || !strings.ContainsAny(values[0], "/%")) { // some clients send the path of a Unix socket
			r.Host = values[0]
		}
	}
	return r
}
