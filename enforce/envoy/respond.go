package envoy

import (
	"math"
	"strconv"
	"strings"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/binding"
)

const (
	codeOK   = uint64(ratelimitv3.RateLimitResponse_OK)
	codeOver = uint64(ratelimitv3.RateLimitResponse_OVER_LIMIT)
)

// write encodes the response to a decided call.
func (s *Service) write(c *call, ok bool) {
	fields := s.cfg.Headers != answer.Off && !(ok && s.cfg.QuietAdmitted)
	if ok {
		for i := range c.results {
			c.results[i].ok = true // shadow mode overrides a refusal
		}
	}
	if !s.cfg.QuietStatus || fields || !ok {
		c.findBindings()
		c.applyKeyLimits(ok)
	}
	o := &c.out
	o.varint(responseCode, code(ok))
	for i := range c.results[:c.count] {
		at := o.begin(responseStatuses)
		if j := &c.results[i]; j.ok && c.tree.refuses(i) {
			o.varint(statusCode, codeOver)
			o.treeLimit(&c.tree.Statuses[i])
		} else {
			s.writeStatus(o, j)
		}
		o.end(at)
	}
	decisive, jitter := c.decisive(), time.Duration(0)
	if !ok && !decisive.never() {
		jitter = s.writeRetry(c, decisive)
	}
	if fields {
		s.writeFields(c, decisive)
	}
	if !ok && !s.cfg.NoBody && decisive.answers != nil {
		o.header("content-type", []byte("application/problem+json"))
		o.header("cache-control", []byte("no-store"))
		at := o.begin(responseBody)
		limit := decisive.limit
		if s.cfg.Headers == answer.Off {
			limit.Quota = binding.Withheld
		}
		*o = decisive.answers.AppendDocument(*o, &limit, jitter)
		o.end(at)
	}
	if s.cfg.Metadata {
		s.writeMetadata(o, decisive)
	}
}

// writeUnread refuses a call that has too many descriptors to decode.
func (s *Service) writeUnread(c *call) {
	c.out.varint(responseCode, code(s.cfg.Shadow))
	for range c.count {
		at := c.out.begin(responseStatuses)
		c.out.varint(statusCode, code(s.cfg.Shadow))
		c.out.end(at)
	}
}

func code(ok bool) uint64 {
	if ok {
		return codeOK
	}
	return codeOver
}

// findBindings finds the most restrictive budget limit of each descriptor.
func (c *call) findBindings() {
	for i := range c.results {
		j := &c.results[i]
		if j.class == nil {
			continue
		}
		if j.ticket < 0 { // the descriptor's negative hits were ignored
			t := enforce.Ticket{Limiter: j.class.limiter, Request: enforce.Request{Class: j.class.index}}
			j.limit = t.Left(c.now)
			continue
		}
		t := &c.tickets[j.ticket]
		j.cost = t.Request.Cost
		if j.ok {
			j.limit = t.Left(c.now) // use the remaining quota even if the descriptor passes only because the service is in shadow mode
		} else {
			j.limit = t.Binding(c.now)
		}
	}
}

// decisive returns the result of the descriptor with the most restrictive limit.
func (c *call) decisive() *result {
	d := &c.results[0]
	for i := range c.results {
		if j := &c.results[i]; j.binds(d) {
			d = j
		}
	}
	return d
}

// binds reports whether j is more restrictive than other, and so should be reported to the client.
func (j *result) binds(other *result) bool {
	switch {
	case j.ok != other.ok:
		return other.ok
	case j.answers == nil || other.answers == nil:
		// A result without a limit takes precedence only if it is a refusal, which is then
		// permanent.
		return j.ok == (other.answers == nil)
	}
	return enforce.Binds(&j.limit, j.cost, &other.limit, other.cost)
}

// never reports whether the descriptor would be refused after any wait.
func (j *result) never() bool { return !j.ok && (j.answers == nil || j.limit.Cause.Final()) }

// writeStatus encodes one descriptor's DescriptorStatus. Its current_limit has the same quota (q)
// and window (w) as the RateLimit-Policy header.
func (s *Service) writeStatus(o *out, j *result) {
	o.varint(statusCode, code(j.ok))
	if j.answers == nil || s.cfg.QuietStatus {
		return
	}
	at := o.begin(statusLimit)
	unit, times := unitOf(&j.limit)
	o.varint(limitRequests, clamp32(j.limit.Quota))
	o.varint(limitUnit, uint64(unit))
	name := o.begin(limitName)
	*o = answer.AppendName(*o, j.label, &j.limit)
	o.end(name)
	if times > 1 {
		at := o.begin(limitMultiplier)
		o.varint(wrapperValue, clamp32(times))
		o.end(at)
	}
	o.end(at)
	if n := clamp32(j.limit.Remaining); n > 0 {
		o.varint(statusRemaining, n)
	}
	if j.never() {
		return
	}
	d := j.limit.Reset
	if j.ok {
		d = time.Duration(min(answer.Seconds(d), math.MaxInt32)) * time.Second
	}
	at = o.begin(statusReset)
	if secs := uint64(d / time.Second); secs > 0 {
		o.varint(durationSeconds, secs)
	}
	if ns := uint64(d % time.Second); ns > 0 {
		o.varint(durationNanos, ns)
	}
	o.end(at)
}

// unitOf expresses a limit's window as one of Envoy's time units and a multiplier. It uses a
// multiplier of 1 where possible, because older Envoys ignore the multiplier.
func unitOf(b *enforce.Binding) (unit ratelimitv3.RateLimitResponse_RateLimit_Unit, times int64) {
	switch {
	case strings.HasSuffix(b.Name, "month"):
		return ratelimitv3.RateLimitResponse_RateLimit_MONTH, 1
	case strings.HasSuffix(b.Name, "day"), b.Window == 24*time.Hour:
		return ratelimitv3.RateLimitResponse_RateLimit_DAY, 1
	case b.Window == time.Hour:
		return ratelimitv3.RateLimitResponse_RateLimit_HOUR, 1
	case b.Window == time.Minute:
		return ratelimitv3.RateLimitResponse_RateLimit_MINUTE, 1
	}
	return ratelimitv3.RateLimitResponse_RateLimit_SECOND, int64(b.Window / time.Second)
}

// writeRetry writes Retry-After for the whole call, and returns the jitter in it.
func (s *Service) writeRetry(c *call, decisive *result) (jitter time.Duration) {
	if limit := uint64(s.cfg.RetryJitter / time.Second); limit > 0 && s.deps.Rand != nil {
		jitter = time.Duration(s.deps.Rand()%(limit+1)) * time.Second
	}
	var b [20]byte
	c.out.header("retry-after", strconv.AppendInt(b[:0], answer.Seconds(decisive.limit.Reset)+int64(jitter/time.Second), 10))
	return jitter
}

// writeFields writes the quota headers. The IETF list format has an item for every class. The older
// three-header formats describe only decisive, the descriptor with the most restrictive limit.
func (s *Service) writeFields(c *call, decisive *result) {
	switch s.cfg.Headers {
	case answer.Draft03:
		c.out.triple(decisive, "ratelimit-limit", "ratelimit-remaining", "ratelimit-reset")
	case answer.X:
		c.out.triple(decisive, "x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset")
	default:
		c.list("ratelimit-policy", (*answer.Class).AppendPolicy)
		if decisive.answers == nil || !decisive.never() {
			c.list("ratelimit", (*answer.Class).AppendState)
		}
	}
}

func (o *out) triple(d *result, limit, remaining, reset string) {
	if d.answers == nil {
		return
	}
	var b [20]byte
	o.header(limit, strconv.AppendInt(b[:0], d.limit.Quota, 10))
	if d.never() {
		return
	}
	o.header(remaining, strconv.AppendInt(b[:0], d.limit.Remaining, 10))
	o.header(reset, strconv.AppendInt(b[:0], answer.Seconds(d.limit.Reset), 10))
}

// list writes one header with an item per class, taken from that class's most restrictive
// descriptor.
func (c *call) list(name string, item func(*answer.Class, []byte, *enforce.Binding) []byte) {
	o := &c.out
	start := len(*o)
	at := o.begin(responseHeaders)
	o.string(headerKey, name)
	value, n := o.begin(headerValue), 0
	for i := range c.results {
		j := c.bindingResult(i)
		if j == nil {
			continue
		}
		if n > 0 {
			*o = append(*o, ", "...)
		}
		n++
		*o = item(j.answers, *o, &j.limit)
	}
	o.end(value)
	o.end(at)
	if n == 0 {
		*o = (*o)[:start] // omit an empty header
	}
}

// bindingResult returns the most restrictive result among the descriptors that share descriptor i's
// class. It returns nil if an earlier descriptor has that class, or if descriptor i has none.
func (c *call) bindingResult(i int) *result {
	j := &c.results[i]
	for k := range c.results {
		switch other := &c.results[k]; {
		case j.answers == nil, k < i && other.answers == j.answers:
			return nil
		case other.answers == j.answers && other.binds(j):
			j = other
		}
	}
	return j
}

// writeMetadata encodes the response's dynamic metadata, a google.protobuf.Struct that names j's
// limit and the reason for the decision.
func (s *Service) writeMetadata(o *out, j *result) {
	at := o.begin(responseMetadata)
	if j.ofKey && !j.ok {
		o.entry("key_limit", j.label)
		o.entry("reason", j.limit.Cause.String())
	} else if j.class != nil {
		o.entry("budget", j.class.budget)
		o.entry("class", j.class.name)
		o.entry("reason", j.reason.String())
	} else {
		o.entry("reason", "unknown")
	}
	o.end(at)
}

func (o *out) entry(key, value string) {
	at := o.begin(structFields)
	o.string(mapKey, key)
	v := o.begin(mapValue)
	o.string(valueString, value)
	o.end(v)
	o.end(at)
}

func (o *out) header(name string, value []byte) {
	at := o.begin(responseHeaders)
	o.string(headerKey, name)
	o.bytes(headerValue, value)
	o.end(at)
}
