package snippet

import (
	"fmt"
	"hash/crc32"
	"math"
	"strings"
)

// A tenant's limit in HAProxy is a token bucket without Lua. The tenant's entry in a stick table
// gives the time by which its requests so far are paid for: base + admitted x step, where a step
// is the time that earns one request. A request passes unless that time is too far ahead.
// Admitting is one atomic increment, so no thread's request is lost. The base moves only after a
// pause. Each cost of a class has its own table, and the latest of their times counts.
//
// Tags have 32 bits, so times are counted in ticks and wrap around.

// The tags of an entry. The module reads the first.
const (
	tagCreated = iota // when the entry was made
	tagBase
	tagStep
	tagLimit // a checksum of the limit; with another, the tenant is new
	tagClock // when the base last moved, in milliseconds
	tags
)

const (
	// ticksMax is the most ticks in a full bucket.
	ticksMax = 1 << 27
	// wrapBuckets is how many full buckets a time can be ahead before it is taken for one in the past.
	wrapBuckets = 8
	// lagMax is how many milliseconds the clock of one thread may be behind that of another.
	lagMax = 10_000
	// listedTenantsMax bounds a table that the Lua task reads whole, once a second.
	listedTenantsMax = 10_000
	// expireMin and expireMax are milliseconds. HAProxy's timers end at 24 days.
	expireMin, expireMax = 10_000, 20 * 24 * 3600_000
	// overLimit holds for a request that its tenant's limit refuses.
	overLimit = " { var(txn.subak) -m int lt 0 }"
	// tenantName has "=" before it, because HAProxy takes an empty text for none.
	tenantName = "var(txn.subak_tenant)"
)

// limitParams are a limit's numbers for one bucket, by the names in paramNames:
//
//	tick      microseconds; the next four are in ticks
//	step      earns a request
//	room      how far the time may be ahead when a request passes
//	fresh     how far it is ahead for a new tenant
//	most      how far it can be ahead at all
//	checksum  for tagLimit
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

// Table names the stick table of a bucket's tenants. The name stays when rules are added.
func (b *bucket) Table() string { return fmt.Sprintf("subak:%s:%s:%d", b.budget, b.class, b.Cost) }

// TableType returns the arguments of that table's declaration.
func (b *bucket) TableType() string {
	size, expire, peers := b.keys, float64(expireMin), ""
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
		sample = "req.fhdr(host),field(1,:),rtrim(.),lower"
	}
	f.do("set-var-fmt(txn.subak_tenant) "+haproxyQuote("=%["+sample+"]"), condition)
	if source == byClient { // the rules of clientaddr.Unwrap
		for _, embedded := range [][2]string{
			{"bytes(12,4),be2dec(.,1)", " { src 64:ff9b::/96 64:ff9b:1::/48 } { src,bytes(8,4),hex -m str 00000000 }"},
			{"bytes(2,4),be2dec(.,1)", " { src 2002::/16 }"},
			{"bytes(12,4),hex,hex2i,xor(4294967295),ipmask(32)", " { src 2001::/32 }"},
		} {
			f.do("set-var-fmt(txn.subak_tenant) "+haproxyQuote("=%[src,"+embedded[0]+"]"), condition+embedded[1])
		}
	}
	if source != byClient && source != "host" { // a repeated header names nobody
		f.set("tenant", "str(=)", condition+" { "+haproxyQuote("req.fhdr_cnt("+headerArgument(source)+")")+" gt 1 }")
	}
}

// tenants counts and limits them. A request over its tenant's limit gets a negative bucket.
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
		// The module lists this number while the budget is in shadow mode.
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

// choose finds the limit of the request's tenant. It returns its terms, as numbers or as names of
// variables, and the condition that there is one.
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
		if text := "str(" + strings.Join(values, ":") + ")"; l == b.each {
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

// limit sets txn.subak_wait to the seconds until the tenant can pay, if the returned condition holds.
func (f *frontend) limit(b *bucket, here string) (limited string) {
	// "time" and "ahead" are offset by present, which leaves room for two other values. They are
	// never negative, because HAProxy 2.6.12 adds two negative numbers wrongly.
	const unknown, past, present = 0, 1, 2
	offset := fmt.Sprintf("(%d)", present)
	t, limited := f.choose(b, here)
	value := func(n int) string { return fmt.Sprintf("int(%d)", n) }
	tag := func(of *bucket, n int) string { return fmt.Sprintf("%s,table_gpt(%d,%s)", tenantName, n, of.Table()) }
	// A thread reads the clock once for many requests. If time stepped back, a burst would lose its last request.
	f.set("clock", "date(0,ms)", limited)
	f.set("lag", tag(b, tagClock)+",sub(txn.subak_clock),and(4294967295)", limited)
	f.set("clock", "var(txn.subak_clock),add(txn.subak_lag)", limited+fmt.Sprintf(" { var(txn.subak_lag) -m int 1:%d } { %s gt 0 }", lagMax, tag(b, tagClock)))
	f.set("now", "var(txn.subak_clock),mul(1000),div("+t["tick"]+")", limited)
	f.set("ahead", value(unknown), limited)
	for _, of := range append(f.otherCosts(b), b) { // its own table is last, and leaves "count" and "time"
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
