package snippet

import (
	"fmt"
	"hash/crc32"
	"math"
	"strings"
)

// This file implements a per-tenant token bucket in plain HAProxy rules, without Lua.
//
// The tenant's stick table entry encodes the time at which the bucket will be full again. That time
// is base + admitted * step, where base is a start time, admitted counts the admitted requests, and
// step is the time to refill the tokens of one request. A request passes unless that time is too
// far in the future. Admitting a request is one atomic increment, so concurrent threads cannot lose
// an update. base is rewritten only after the tenant has been idle. If a class has requests of
// several costs, each cost has its own table, and the latest of those tables' times applies.
//
// HAProxy's general purpose tags have 32 bits, so times are counted in coarse units (ticks) and
// wrap around.

// Indexes of the general purpose tags (gpt) in a tenant's stick table entry. The Lua module reads
// tagCreated.
const (
	tagCreated = iota // when the entry was created
	tagBase
	tagStep
	tagLimit // checksum of the tenant's limit; if the limit has changed, the tenant is treated as new
	tagClock // when tagBase was last written, in milliseconds
	tags
)

const (
	// ticksMax is the maximum refill time of an empty token bucket, in ticks (the time unit of a
	// stick table entry). The tick length is chosen so that the refill time fits.
	ticksMax = 1 << 27
	// wrapBuckets detects the wraparound of 32-bit times. A stored time that is further in the
	// future than this many refill times of an empty bucket has wrapped, and is treated as past.
	wrapBuckets = 8
	// lagMax is how many milliseconds the clock of one thread may be behind that of another.
	lagMax = 10_000
	// listedTenantsMax bounds the size of a stick table that the Lua task reads in full once a
	// second.
	listedTenantsMax = 10_000
	// expireMin and expireMax bound the expiry of stick table entries, in milliseconds. HAProxy's
	// timers are limited to 24 days.
	expireMin, expireMax = 10_000, 20 * 24 * 3600_000
	// overLimit is the HAProxy condition for a request that exceeds its tenant's limit.
	overLimit = " { var(txn.subak) -m int lt 0 }"
	// tenantName is the HAProxy variable with the tenant's name. The value starts with "=", because
	// HAProxy treats an empty string as unset.
	tenantName = "var(txn.subak_tenant)"
)

// limitParams are the parameters of a tenant limit for one bucket, keyed by the names in
// paramNames. "The time" is the time by which the tenant's token bucket will have refilled.
//
//	tick      length of a tick in microseconds; the next four are in ticks
//	step      refill time of one request
//	room      how far ahead the time may be for a request to pass
//	fresh     how far ahead the time is for a new tenant
//	most      how far ahead the time can be before it counts as wrapped
//	checksum  value of tagLimit
type limitParams map[string]string

func paramNames() []string {
	return []string{"tick", "step", "room", "fresh", "most", "checksum", "policy"}
}

func (l *tenantLimit) params(b *bucket) limitParams {
	start, depth := l.sizes(b)
	tick := math.Ceil(depth / l.rate * 1e6 / ticksMax)
	step := math.Ceil(float64(b.Cost) / l.rate * 1e6 / tick)
	ticks := func(units float64) int64 { return int64(math.Ceil(units * step / float64(b.Cost))) }
	t := limitParams{}
	for i, value := range []any{
		int64(tick), int64(step), ticks(depth - float64(b.Cost)), ticks(depth - start), min(wrapBuckets*ticks(depth), math.MaxInt32),
		crc32.ChecksumIEEE(fmt.Append(nil, l.rate, depth))>>1 | 1, l.policy,
	} {
		t[paramNames()[i]] = fmt.Sprint(value)
	}
	return t
}

// Table returns the name of the stick table for a bucket's tenants. The name does not change when
// rules are added.
func (b *bucket) Table() string { return fmt.Sprintf("subak:%s:%s:%d", b.budget, b.class, b.Cost) }

// TableType returns the arguments of the stick-table declaration for a bucket's tenants.
func (b *bucket) TableType() string {
	size := b.keys
	expire := float64(expireMin)
	peers := ""
	if b.usage {
		size = min(size, listedTenantsMax)
	}
	for _, l := range b.limits() {
		_, depth := l.sizes(b)
		expire, peers = min(max(expire, 2*depth/l.rate*1e3), expireMax), " peers subak"
	}
	return fmt.Sprintf("type string len %d size %d expire %.0fms%s store http_req_cnt,gpc0,gpc1,gpt(%d)", 1+nameMax, size, expire, peers, tags)
}

func (f *frontend) nameTenant(source, condition string) {
	sample := "req.fhdr(" + headerArgument(source) + ",1)"
	switch source {
	case byClient:
		sample = "src,ipmask(32,64)"
	case "host":
		sample = `req.fhdr(host),regsub(:\d*$,),rtrim(.),lower`
	}
	f.do("set-var-fmt(txn.subak_tenant) "+haproxyQuote("=%["+sample+"]"), condition)
	if source == byClient { // extract embedded IPv4 addresses as clientaddr.Unwrap does
		for _, embedded := range [][2]string{
			{"bytes(12,4),be2dec(.,1)", " { src 64:ff9b::/96 64:ff9b:1::/48 } { src,bytes(8,4),hex -m str 00000000 }"},
			{"bytes(2,4),be2dec(.,1)", " { src 2002::/16 }"},
			{"bytes(12,4),hex,hex2i,xor(4294967295),ipmask(32)", " { src 2001::/32 }"},
		} {
			f.do("set-var-fmt(txn.subak_tenant) "+haproxyQuote("=%[src,"+embedded[0]+"]"), condition+embedded[1])
		}
	}
	if source != byClient && source != "host" { // a request that repeats the header gets the empty tenant name
		f.set("tenant", "str(=)", condition+" { "+haproxyQuote("req.fhdr_cnt("+headerArgument(source)+")")+" gt 1 }")
	}
}

// tenants emits the HAProxy rules that count and limit tenants. The rules mark a request that
// exceeds its tenant's limit by negating the bucket ID in the variable txn.subak.
func (f *frontend) tenants() {
	if !f.HasTenants() {
		return
	}
	f.comment("Tenants. A long name ends in a hash of the whole.")
	f.do(fmt.Sprintf("set-var-fmt(txn.subak_tenant) '%%[%s,bytes(0,%d)]~%%[%[1]s,bytes(1),sha1,hex]'", tenantName, 1+nameKept), fmt.Sprintf(" { %s -m len gt %d }", tenantName, 1+nameMax))
	f.set("bucket", "var(txn.subak)", " { "+tenantName+" -m found }")
	for _, b := range f.Buckets {
		if !b.HasTenants() {
			continue
		}
		here := fmt.Sprint(" subak_", b.Number)
		f.lines = append(f.lines, fmt.Sprintf("acl%s var(txn.subak_bucket) -m int %d # %s", here, b.id(), b.name()))
		f.do(fmt.Sprintf("track-sc%d %s table %s", f.counters.tenant, tenantName, b.Table()), here)
		// Tenant limits are enforced only outside shadow mode. The Lua module signals shadow mode
		// by adding this marker number to the list of admitted ticket numbers.
		enforced := fmt.Sprintf(" !{ int(%d) -m int -f %s }", b.id()+1<<32, tickets)
		if len(b.limits()) > 0 {
			limited := f.limit(b, here)
			f.do("set-var(txn.subak) var(txn.subak),neg", limited+" { var(txn.subak_wait) -m int gt 0 }"+enforced)
		}
		if names := haproxyQuoteAll("=", b.blocked); len(names) > 0 {
			f.set("blocked", "int(1)", here+f.anyOf(tenantName+" -m str", names)+enforced)
			blocked := here + " { var(txn.subak_blocked) -m found }"
			f.set("policy", "str("+b.name()+"/tenant)", blocked)
			f.do(fmt.Sprintf("set-var(txn.subak) int(%d)", -b.id()), blocked)
		}
	}
	sc := f.counters.tenant
	f.do(fmt.Sprintf("sc-set-gpt(%d,%d) date(0,ms),and(4294967295)", tagCreated, sc), fmt.Sprintf(" { sc_get_gpt(%d,%d) eq 0 }", tagCreated, sc))
	f.do(fmt.Sprintf("sc-inc-gpc1(%d)", sc), overLimit)
}

// choose emits the rules that select the limit of the request's tenant. It returns the limit's
// parameters, as literals or variable names, and the condition under which the tenant has a limit.
func (f *frontend) choose(b *bucket, here string) (t limitParams, limited string) {
	if len(b.named) == 0 {
		t = b.each.params(b)
		f.set("policy", "str("+t["policy"]+")", here)
		return t, here
	}
	for _, l := range b.limits() {
		var values []string
		for _, name := range paramNames() {
			values = append(values, l.params(b)[name])
		}
		text := "str(" + strings.Join(values, ":") + ")"
		if l == b.each {
			f.set("terms", text, here)
		} else if names := haproxyQuoteAll("=", l.names); len(names) > 0 {
			f.set("terms", text, here+f.anyOf(tenantName+" -m str", names))
		}
	}
	t, limited = limitParams{}, here+" { var(txn.subak_terms) -m found }"
	for i, name := range paramNames() {
		f.set(name, fmt.Sprintf("var(txn.subak_terms),field(%d,:)", i+1), limited)
		t[name] = "txn.subak_" + name
	}
	return t, limited
}

// limit emits the token bucket rules, which set txn.subak_wait to the seconds until the tenant has
// enough tokens. The variable is valid only if the returned condition holds.
func (f *frontend) limit(b *bucket, here string) (limited string) {
	// The HAProxy variables "time" and "ahead" hold a duration plus the constant present, which
	// frees the values 0 and 1 to mean unknown and past. Negative values cannot be used for that,
	// because HAProxy 2.6.12 adds two negative numbers incorrectly.
	const unknown, past, present = 0, 1, 2
	offset := fmt.Sprintf("(%d)", present)
	t, limited := f.choose(b, here)
	value := func(n int) string { return fmt.Sprintf("int(%d)", n) }
	tag := func(of *bucket, n int) string { return fmt.Sprintf("%s,table_gpt(%d,%s)", tenantName, n, of.Table()) }
	// Each HAProxy thread caches the clock, so time can appear to step back between threads. Never
	// use a time before the stored one, or the last request of a burst would be refused.
	f.set("clock", "date(0,ms)", limited)
	f.set("lag", tag(b, tagClock)+",sub(txn.subak_clock),and(4294967295)", limited)
	f.set("clock", "var(txn.subak_clock),add(txn.subak_lag)", limited+fmt.Sprintf(" { var(txn.subak_lag) -m int 1:%d } { %s gt 0 }", lagMax, tag(b, tagClock)))
	f.set("now", "var(txn.subak_clock),mul(1000),div("+t["tick"]+")", limited)
	f.set("ahead", value(unknown), limited)
	for _, of := range append(f.otherCosts(b), b) { // b comes last, so that "count" and "time" end up with the values of b's table
		f.set("count", tenantName+",table_gpc0("+of.Table()+")", limited)
		f.set("time", tag(of, tagStep)+",mul(txn.subak_count),sub(txn.subak_now)", limited)
		f.set("time", tag(of, tagBase)+",add(txn.subak_time),and(4294967295),add"+offset, limited)
		f.set("time", value(past), limited+" { var(txn.subak_time),sub("+t["most"]+") gt 0 }")
		f.set("time", value(unknown), limited+" !{ "+tag(of, tagLimit)+",sub("+t["checksum"]+") eq 0 }")
		f.set("ahead", "var(txn.subak_time)", limited+" { var(txn.subak_time),sub(txn.subak_ahead) gt 0 }")
	}
	f.set("ahead", value(present)+",add("+t["fresh"]+")", limited+fmt.Sprintf(" { var(txn.subak_ahead) -m int %d }", unknown))
	f.set("ahead", value(present), limited+fmt.Sprintf(" { var(txn.subak_ahead) -m int %d }", past))
	behind := limited + " { var(txn.subak_time),sub(txn.subak_ahead) lt 0 }"
	store := func(n int, expression string) {
		f.do(fmt.Sprintf("sc-set-gpt(%d,%d) %s", n, f.counters.tenant, expression), behind)
	}
	store(tagBase, "var(txn.subak_count),mul("+t["step"]+"),and(4294967295),neg,add(txn.subak_now),add(txn.subak_ahead),add(4294967296),sub"+offset+",and(4294967295)")
	store(tagClock, "var(txn.subak_clock),and(4294967295)")
	store(tagStep, "int(0),add("+t["step"]+")")
	store(tagLimit, "int(0),add("+t["checksum"]+")")
	f.set("wait", "var(txn.subak_ahead),sub"+offset+",sub("+t["room"]+"),mul("+t["tick"]+"),add(999999),div(1000000)", limited)
	return limited
}

func (p *plan) otherCosts(b *bucket) (others []*bucket) {
	for _, o := range p.Buckets {
		if o != b && o.name() == b.name() && o.HasTenants() {
			others = append(others, o)
		}
	}
	return others
}
