package envoy

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// With Deps.RateLimit, a call is first checked against the descriptor tree of an
// envoyproxy/ratelimit configuration. Calls that the tree admits go on to the budgets and key
// limits. The response reports the tree's limit, except in three cases: a budget or key limit
// refuses the call, has less quota remaining than the tree (closest.go), or requires a longer wait
// than the tree's refusal (refused.go).

// treeDescriptors is the maximum number of descriptors in a call if an envoyproxy/ratelimit
// configuration is loaded. It is higher than maxDescriptors because Envoy Gateway sends one
// descriptor for each rule of a policy.
const treeDescriptors = 4096

// chargedDescriptors lowers treeDescriptors for a call to which budgets or key limits may also
// apply. Checking those limits compares each descriptor with all earlier ones, which takes
// quadratic time.
const chargedDescriptors = 256

// treeHealthName is the service name used by health checks written for envoyproxy/ratelimit.
const treeHealthName = "ratelimit"

// treeCall is the part of a call's state that only the envoyproxy/ratelimit descriptor tree needs.
type treeCall struct {
	ratelimit.Call
	entries  []tree.Entry
	decisive bool // the access log reports the tree's decision
}

// maxDescriptorsRead returns the maximum number of descriptors that are decoded from a call.
func (s *Service) maxDescriptorsRead() int {
	if s.deps.RateLimit != nil {
		return treeDescriptors
	}
	return maxDescriptors
}

// mayCharge reports whether a budget or a key limit may apply to a call of this domain.
func (s *Service) mayCharge(domain string) bool {
	return s.matcher.domains[domain] != nil || s.matcher.fallback != nil || s.deps.Keys.Limits() != nil
}

// serveAny is like serve, but first checks the envoyproxy/ratelimit descriptor tree if there is
// one.
func (s *Service) serveAny(ctx context.Context, c *call) error {
	c.waited, c.prediction = 0, nil
	if c.count > chargedDescriptors && s.mayCharge(c.domain) {
		c.descriptors = c.descriptors[:0] // the call is then refused as oversized, and counts against no limit
	}
	c.tree.decisive = false
	if s.deps.RateLimit == nil || c.count > len(c.descriptors) {
		s.serve(ctx, c)
		return nil
	}
	switch err := s.deps.RateLimit.Evaluate(ctx, c.forTree()); {
	case errors.Is(err, ratelimit.ErrNoTree), errors.Is(err, ratelimit.ErrNoCounter):
		return status.Error(codes.Unavailable, err.Error())
	case err != nil:
		s.counters.malformed.Add(1)
		return status.Error(codes.Unknown, err.Error()) // envoyproxy/ratelimit uses this status code too
	}
	c.keyCheck = s.keys.Open()
	defer c.keyCheck.Close()
	s.reportUnmatched(c)
	charges := c.keyCheck != nil || len(s.cfg.Domains) > 0 || s.cfg.OnUnknown != gate.UnknownAllow
	ok := !c.tree.Over
	waitsLonger := charges && !ok && s.afterTreeRefusal(ctx, c)
	if charges = charges && ok; charges {
		ok = s.evaluate(ctx, c)
	} else {
		s.count(ok)
	}
	c.tree.decisive = !charges || ok && c.tree.Shadowed
	s.logAccess(ctx, c)
	if waitsLonger {
		c.out = c.out[:0]
		s.write(c, false)
		return nil
	}
	if charges && !ok && !s.cfg.Shadow {
		return nil
	}
	err := s.writeTree(c, charges && ok)
	if charges && s.cfg.Metadata {
		s.writeMetadata(&c.out, c.decisive()) // protobuf merges this with any metadata that writeTree wrote
	}
	return err
}

func (c *call) forTree() *ratelimit.Call {
	t := &c.tree
	t.Domain = c.domain
	t.Hits = c.hits
	t.Descriptors = t.Descriptors[:0]
	t.entries = t.entries[:0]
	for _, p := range c.pairs {
		t.entries = append(t.entries, tree.Entry(p))
	}
	for i := range c.descriptors {
		d := &c.descriptors[i]
		t.Descriptors = append(t.Descriptors, ratelimit.Descriptor{
			Entries: t.entries[d.from:d.to], Hits: d.hits, HasHits: d.set, Refund: d.negative,
			Limit: tree.Limit{Requests: d.requests, Unit: tree.Unit(d.unit)}, HasLimit: d.limit,
		})
	}
	return &t.Call
}

// writeTree replaces c.out with the descriptor tree's response. decided is set if the budgets and
// key limits have also admitted the call, so that their remaining quota is available.
func (s *Service) writeTree(c *call, decided bool) error {
	c.out = c.out[:0]
	o, t := &c.out, &c.tree
	o.varint(responseCode, code(!t.Over || s.cfg.Shadow))
	for i := range t.Statuses {
		st := &t.Statuses[i]
		at := o.begin(responseStatuses)
		if decided && !s.cfg.QuietStatus && c.results[i].replaces(st) {
			s.writeStatus(o, &c.results[i])
		} else {
			o.varint(statusCode, code(!st.Over || s.cfg.Shadow))
			o.treeLimit(st)
		}
		o.end(at)
	}
	if t.Settings.UnitHeaders {
		o.unitHeaders(&t.Call)
	}
	s.writeTreeHeaders(c, decided)
	o.closestHeaders(responseRequestHeaders, t.Settings.RequestHeaders, &t.Call)
	if !t.Settings.Metadata {
		return nil
	}
	metadata, err := t.Metadata()
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	at := o.begin(responseMetadata)
	*o, err = proto.MarshalOptions{}.MarshalAppend(*o, metadata)
	o.end(at)
	return err
}

func (o *out) closestHeaders(field protowire.Number, names ratelimit.Headers, t *ratelimit.Call) {
	if names == (ratelimit.Headers{}) {
		return
	}
	if st := t.Closest(); st != nil {
		o.numberHeader(field, names.Limit, int64(st.Limit.Requests))
		o.numberHeader(field, names.Remaining, int64(st.Remaining))
		o.numberHeader(field, names.Reset, st.Reset)
	}
}

// unitHeaders writes pairs such as RateLimit-Limit-Hours and RateLimit-Remaining-Hours.
func (o *out) unitHeaders(t *ratelimit.Call) {
	for _, st := range t.ClosestByUnit() {
		if st == nil {
			continue
		}
		unit := st.Limit.Unit.String()
		unit = unit[:1] + strings.ToLower(unit[1:]) + "s"
		o.numberHeader(responseHeaders, "RateLimit-Limit-"+unit, int64(st.Limit.Requests))
		o.numberHeader(responseHeaders, "RateLimit-Remaining-"+unit, int64(st.Remaining))
	}
}

func (o *out) numberHeader(field protowire.Number, name string, n int64) {
	var b [20]byte
	at := o.begin(field)
	o.string(headerKey, name)
	o.bytes(headerValue, strconv.AppendInt(b[:0], n, 10))
	o.end(at)
}

func (o *out) treeLimit(st *ratelimit.Status) {
	if st.Remaining > 0 {
		o.varint(statusRemaining, uint64(st.Remaining))
	}
	if st.Limit == nil {
		return
	}
	at := o.begin(statusLimit)
	o.varint(limitRequests, uint64(st.Limit.Requests))
	o.varint(limitUnit, uint64(st.Limit.Unit))
	if st.Limit.Name != "" {
		o.string(limitName, st.Limit.Name)
	}
	o.end(at)
	at = o.begin(statusReset)
	o.varint(durationSeconds, uint64(st.Reset))
	o.end(at)
}

// explain fills in the log entry with the envoyproxy/ratelimit limit that was exceeded, if any.
func (t *treeCall) explain(e *accesslog.Entry) {
	if !t.Over && !t.Shadowed {
		return
	}
	e.Decision, e.Cause = accesslog.Shadowed, accesslog.RateLimit
	if t.Over {
		e.Decision = accesslog.Refused
	}
	if i, st := t.exceeded(); st != nil {
		unit := strings.ToLower(st.Limit.Unit.String())
		e.Detail = strings.TrimSpace(fmt.Sprintf("descriptor %d: %d/%s %s", i, st.Limit.Requests, unit, st.Limit.Name))
	}
}

// exceeded returns the index and status of the first descriptor for which the call is refused, or
// would be without shadow mode. The status is nil if there is none.
func (t *treeCall) exceeded() (int, *ratelimit.Status) {
	for i := 0; i < len(t.Statuses) && (t.Over || t.Shadowed); i++ {
		if st := &t.Statuses[i]; st.Over || st.Exceeded && !t.Over {
			return i, st
		}
	}
	return 0, nil
}
