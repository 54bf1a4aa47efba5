// Package grpclimit provides interceptors for google.golang.org/grpc over [limit]. A refused call
// ends with RESOURCE_EXHAUSTED and a google.rpc.RetryInfo that says when to retry. Servers also
// send grpc-retry-pushback-ms.
//
// # Model
//
// On servers each call is admitted or refused before its handler runs: [Config.UnaryServer],
// [Config.StreamServer]. A stream is charged when it opens, and, if [Config.Messages] is set, for
// each message that it receives after its first. On clients a call waits for its tokens for up to half of
// the time until its deadline or, if [Config.Refuse] is set, fails at once, before anything is sent:
// [Config.UnaryClient], [Config.StreamClient]. Use these to limit calls to a service that has no
// limiter.
//
// If a server's node lacks tokens that its peers have stored, a call or message waits for them: for up
// to a second, and for at most two thirds of the time until its deadline. A call of a flooded class is
// refused at once.
//
// The outcome of each unary call is reported to budgets that have the adapt setting. For key
// limits, a server's call keeps its slot (concurrent) until its handler returns, and count_status
// reads the HTTP equivalent of its code, such as 401 for UNAUTHENTICATED.
//
// Everything is safe for concurrent use.
package grpclimit

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/limit"
)

// Config selects the limits that calls are charged to.
type Config struct {
	// Class is charged if Classify is nil or returns no class. A call without any class is refused
	// with PERMISSION_DENIED, unless ClassOptional is set.
	Class *limit.Class
	// Classify returns an RPC's class, cost and tenant, given its context and full method
	// name ("/package.Service/Method"). nil charges Class with a cost of 1. The call's Address
	// defaults to the connection's.
	Classify func(ctx context.Context, method string) (*limit.Class, limit.Call)
	// ClassOptional makes a server admit a call without a class, which only Keys then limits. That is always so
	// if the program has Keys and no budget.
	ClassOptional bool
	// Keys, if set, applies the node's key limits to a server's calls: it is Keys() of a
	// subak.Node. A call is a POST to its full method name, and its metadata are the headers. With
	// Keys, neither Class nor Classify is needed.
	Keys keyapi.Keys
	// TrustedHops is the number of proxies in front of this server that append to x-forwarded-for.
	// Key limits take the client's address from that many entries from the right. With 0, they use
	// the connection's remote address.
	TrustedHops int
	// Messages makes a server charge a stream's cost again for each message that it receives after
	// the first. If such a charge is refused, the stream ends. These messages take no slot of a key
	// limit with concurrent, and a limit with count_status ignores them.
	Messages bool
	// Refuse makes client calls fail at once instead of waiting. It has no effect on servers.
	Refuse bool
}

// UnaryServer returns the interceptor for unary calls to a server.
func (c Config) UnaryServer() grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		var paid charged
		if err := c.admit(ctx, info.FullMethod, &paid); err != nil {
			return nil, err
		}
		var reply any
		handle := func() (err error) {
			reply, err = next(ctx, req)
			return err
		}
		err := paid.whileHolding(ctx, func() error {
			if !paid.adapts() {
				return handle()
			}
			fields, _ := metadata.FromIncomingContext(ctx)
			return paid.report(ctx, info.FullMethod, fields, func() (metadata.MD, error) { return nil, handle() })
		})
		return reply, err
	}
}

// StreamServer returns the interceptor for streams to a server.
func (c Config) StreamServer() grpc.StreamServerInterceptor {
	return func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		var paid charged
		if err := c.admit(s.Context(), info.FullMethod, &paid); err != nil {
			return err
		}
		if c.Messages {
			s = &meteredStream{ServerStream: s, cfg: &c, method: info.FullMethod}
		}
		return paid.whileHolding(s.Context(), func() error { return next(srv, s) })
	}
}

// meteredStream charges for messages. RecvMsg is called by one goroutine at a time.
type meteredStream struct {
	grpc.ServerStream
	cfg    *Config
	method string
	begun  bool
}

// RecvMsg receives the next message and charges it. The first message is not charged, because
// opening the stream already paid for it.
func (s *meteredStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if !s.begun {
		s.begun = true
		return nil
	}
	return s.cfg.admit(s.Context(), s.method, &charged{continued: true})
}

// UnaryClient returns the interceptor for unary calls of a client.
func (c Config) UnaryClient() grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		paid, err := c.spend(ctx, method)
		if err != nil {
			return err
		}
		if !paid.adapts() {
			return next(ctx, method, req, reply, cc, opts...)
		}
		fields, _ := metadata.FromOutgoingContext(ctx)
		return paid.report(ctx, method, fields, func() (trailer metadata.MD, err error) {
			err = next(ctx, method, req, reply, cc, append(slices.Clip(opts), grpc.Trailer(&trailer))...)
			return trailer, err
		})
	}
}

// StreamClient returns the interceptor for streams of a client, which are charged
// when they open.
func (c Config) StreamClient() grpc.StreamClientInterceptor {
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, next grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		if _, err := c.spend(ctx, method); err != nil {
			return nil, err
		}
		return next(ctx, desc, cc, method, opts...)
	}
}

// find returns the class to charge for an RPC, and the Call that describes the RPC's cost and
// tenant. The class may be nil.
func (c *Config) find(ctx context.Context, method string) (*limit.Class, limit.Call) {
	class, call := c.Class, limit.Call{}
	if c.Classify != nil {
		var other *limit.Class
		if other, call = c.Classify(ctx, method); other != nil {
			class = other
		}
	}
	if class != nil && class.Fair() && call.Address == 0 {
		call.Address = class.Address(addressOf(ctx))
	}
	return class, call
}

func (c *Config) admitsWithoutClass() bool {
	onlyKeyLimits := c.Keys != nil && c.Classify == nil // Keys need no class, unless Classify was meant to choose one
	return c.ClassOptional || onlyKeyLimits || keyapi.Suffice(c.Keys)
}

var errNoClass = status.Error(codes.PermissionDenied, "subak: no class is configured for this call")

// addressOf returns the address of the client whose RPC is being served, if there is one.
func addressOf(ctx context.Context) netip.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		if tcp, ok := p.Addr.(*net.TCPAddr); ok {
			return tcp.AddrPort().Addr()
		}
	}
	return netip.Addr{}
}

// admit admits or refuses a server's RPC. A refusal also sets the grpc-retry-pushback-ms trailer,
// because gRPC retry policies ignore RetryInfo.
func (c *Config) admit(ctx context.Context, method string, to *charged) (err error) {
	to.class, to.call = c.find(ctx, method)
	if to.class == nil && !c.admitsWithoutClass() {
		return errNoClass
	}
	if c.Keys != nil {
		if keys := c.Keys.Open(); keys != nil {
			defer keys.Close()
			if err := c.payKeys(ctx, keys, method, to); err != nil {
				return err
			}
			defer func() {
				keys.Finish(err == nil)
				if err == nil {
					to.holds = keys.Start()
				}
			}()
		}
	}
	if to.class == nil {
		return nil
	}
	if d := tokenwait.Decide(ctx, to.class, to.call); !d.OK {
		return refuse(ctx, to.class, d)
	}
	return nil
}

// refuse returns the error of a server's RPC that a class refuses, and sets the pushback trailer.
func refuse(ctx context.Context, class *limit.Class, d limit.Decision) error {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(answer.PushbackField, answer.Pushback(permanent(class, d), d.Binding().Reset))) // fails only outside a server's stream
	return Refusal(class, d)
}

// permanent reports whether the call would be refused after any wait.
func permanent(class *limit.Class, d limit.Decision) bool {
	return d.Cause().Final() || answer.Never(d.Reason) || class.Err() != nil
}

// spend charges a client's RPC. It waits for the tokens unless Config.Refuse is set.
func (c *Config) spend(ctx context.Context, method string) (to charged, err error) {
	to.class, to.call = c.find(ctx, method)
	if to.class == nil {
		return to, errNoClass
	}
	return to, c.await(ctx, to.class, to.call)
}

func (c *Config) await(ctx context.Context, class *limit.Class, call limit.Call) error {
	if c.Refuse {
		if d := class.Decide(call); !d.OK {
			return Refusal(class, d)
		}
		return nil
	}
	call.Cost = max(call.Cost, 1)
	switch err := tokenwait.WaitToSend(ctx, class, call); {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, err.Error())
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil:
		return status.Error(codes.DeadlineExceeded, err.Error())
	default:
		return status.Error(codes.ResourceExhausted, err.Error())
	}
}

// Refusal is the error of a refused call: RESOURCE_EXHAUSTED with google.rpc.RetryInfo,
// which says when to retry, and with google.rpc.QuotaFailure, which names the limit that refused.
// RetryInfo is omitted if waiting cannot help: the cost exceeds the bucket, the tenant is blocked,
// or the class is gone.
func Refusal(class *limit.Class, d limit.Decision) error {
	b := d.Binding()
	name := string(answer.AppendName(nil, class.Budget()+"/"+class.Name(), &b))
	detail := answer.NewClass(class.Budget(), class.Name()).Detail(b, 0)
	if err := class.Err(); err != nil {
		detail = err.Error()
	}
	return exhausted(name, detail, d.Reason.String(), &b, permanent(class, d))
}

func exhausted(name, detail, reason string, b *enforce.Binding, never bool) error {
	s := status.Newf(codes.ResourceExhausted, "subak: %s (%s: %s)", detail, name, reason)
	quota := &errdetails.QuotaFailure{Violations: []*errdetails.QuotaFailure_Violation{{
		Subject: name, Description: reason, QuotaValue: b.Quota,
	}}}
	var with *status.Status
	var err error
	if never {
		with, err = s.WithDetails(quota)
	} else {
		with, err = s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(b.Reset)}, quota)
	}
	if err != nil { // cannot happen with these details
		return s.Err()
	}
	return with.Err()
}
