package snippet

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config"
)

const (
	// ticketSpacing is the distance between the ticket numbers (request sequence numbers) of two
	// buckets. It must equal SPACING in lua/haproxy.lua.
	ticketSpacing int64 = 10_000_000_000
	// wordsMax is HAProxy's limit on the number of words in a configuration line. valuesMax is the
	// maximum number of ACL values written per line, which leaves space for the line's other words.
	wordsMax, valuesMax = 64, 40
	// tickets, refusals and quiet are the file names of HAProxy pattern lists that the Lua module
	// fills at run time. The names are different spellings of /dev/null, so that the lists are
	// distinct and start empty.
	tickets, refusals, quiet = "/dev/./null", "/dev/././null", "/dev/././././null"
)

func (b *bucket) id() int64 { return int64(b.Number) * ticketSpacing }

// BucketTableSize returns the size of the stick table of buckets, in units of 1,024 entries.
func (p *plan) BucketTableSize() int { return 4 + len(p.Buckets)/1024 }

// HAProxySettings returns the arguments of the setenv lines that pass the node and the buckets to the
// Lua module. It divides the buckets among several variables, because HAProxy's master process
// cannot reload with a variable of more than 128 kB.
func (p *plan) HAProxySettings() (lines []string) {
	const perVariable = 400
	lists := make([]string, max(1, (len(p.Buckets)+perVariable-1)/perVariable))
	for i, b := range p.Buckets {
		fields := b.Lua()
		if b.usage {
			fields += fmt.Sprintf(", table = %q", b.Table())
		}
		lists[i/perVariable] += "{ " + fields + " }, "
	}
	parts := ""
	if len(lists) > 1 {
		parts = fmt.Sprintf(", parts = %d", len(lists))
	}
	lines = []string{fmt.Sprintf("SUBAK_QUOTAS '{ %s%s, buckets = { %s} }'", p.Node(), parts, lists[0])}
	for i, list := range lists[1:] {
		lines = append(lines, fmt.Sprintf("SUBAK_QUOTAS_%d '{ %s}'", i+2, list))
	}
	return lines
}

// Word quotes an argument for HAProxy.
func (*plan) Word(text string) string { return haproxyQuote(text) }

func haproxyQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// headerArgument escapes a header's name inside the brackets of a fetch.
func headerArgument(name string) string { return strings.ReplaceAll(name, "'", `\'`) }

// frontend collects the lines that HAProxy runs for each request.
type frontend struct {
	*plan
	lines []string
	lists int
}

func (f *frontend) comment(text string) { f.lines = append(f.lines, "# "+text) }

func (f *frontend) do(action, condition string) {
	if condition != "" {
		action += " if" + condition
	}
	f.lines = append(f.lines, "http-request "+action)
}

// set gives the variable txn.subak_NAME the value of an expression.
func (f *frontend) set(name, expression, condition string) {
	f.do("set-var(txn.subak_"+name+") "+expression, condition)
}

// anyOf returns an HAProxy condition that holds if sample equals one of values. For more than four
// values it first declares a named ACL.
func (f *frontend) anyOf(sample string, values []string) string {
	if len(values) <= 4 {
		return " { " + sample + " " + strings.Join(values, " ") + " }"
	}
	f.lists++
	name := fmt.Sprint("subak_list_", f.lists)
	for part := range slices.Chunk(values, valuesMax) {
		f.lines = append(f.lines, "acl "+name+" "+sample+" "+strings.Join(part, " "))
	}
	return " " + name
}

func haproxyQuoteAll[T any](list []T) (quoted []string) {
	for _, x := range list {
		quoted = append(quoted, haproxyQuote(fmt.Sprint(x)))
	}
	return quoted
}

// HAProxyFrontend returns the lines to add to a backend or frontend section that is to be rate limited.
func (p *plan) HAProxyFrontend() ([]string, error) {
	f := &frontend{plan: p}
	f.comment("HAProxy ignores your own rules with " + p.trackActions() + " for these requests, in a frontend or a backend. Use another counter.")
	f.declareOverridden()
	f.declareRespelled()
	f.classify()
	f.delegateToNode()
	f.exemptCacheHits()
	f.decide()
	f.countTenants()
	for _, line := range f.lines {
		if countWords(line) >= wordsMax {
			return nil, fmt.Errorf("HAProxy reads only %d words in a line; use fewer add_headers, or match fewer headers in one rule (%.60s)", wordsMax, line)
		}
	}
	return f.lines, nil
}

// decide emits the rules that admit a request by its ticket or by the node's decision, or refuse it. The
// variable txn.subak_lacks has the date of a request that is not admitted yet.
func (f *frontend) decide() {
	const (
		lacks    = " { var(txn.subak_lacks) -m found }"
		nodeOnly = " { var(txn.subak_ask) -m found }"
		// The upper bound ends the refusals if the clock is set back.
		notQuiet = " !{ var(txn.subak),map_str(" + quiet + ",0),sub(txn.subak_lacks) -m int 1:1000 }"
	)
	sc := fmt.Sprint("sc", f.counters.bucket)
	orNodeOnly := ""
	if f.Asks() {
		orNodeOnly = nodeOnly + " ||"
	}
	f.comment("The request draws a ticket, and passes if the module has put its number into a list. A process that is being replaced has lost its counters.")
	f.do("track-"+sc+" var(txn.subak) table subak_buckets", "")
	noTicket := " !{ " + sc + "_inc_gpc0,add(txn.subak) -m int -f " + tickets + " } !{ " + sc + "_inc_gpc1 lt 0 }"
	f.set("lacks", "date(0,ms)", orNodeOnly+" { stopping } ||"+noTicket)
	f.comment("The node decides the others, unless it has just refused a flood of their class.")
	f.do("lua.subak_decide", orNodeOnly+lacks+notQuiet)
	if f.OnUnknown == config.Deny {
		f.do("deny", " { var(txn.subak) -m int lt 0 }")
	}
	f.refuse(lacks)
}

// trackActions names the track-sc actions that the user's own rules must not use. HAProxy honours
// only the first rule that tracks a sticky counter, so a user's limit on the same counter would be
// ignored.
func (p *plan) trackActions() string {
	if p.CountsTenants() {
		return fmt.Sprintf("track-sc%d or track-sc%d", p.counters.tenant, p.counters.bucket)
	}
	return fmt.Sprintf("track-sc%d", p.counters.bucket)
}

func countWords(line string) (n int) {
	quoted := false
	for _, c := range strings.ReplaceAll(line, `'\''`, "") {
		if c == '#' && !quoted {
			break
		}
		if quoted = quoted != (c == '\''); c == ' ' && !quoted {
			n++
		}
	}
	return n + 1
}

// classify emits the rules that determine a request's bucket and tenant. In HAProxy a later rule
// overrides an earlier one, so the routes are emitted in reverse order.
func (f *frontend) classify() {
	f.do("deny deny_status 400", " { path -m reg -i "+haproxyQuote(malformedPath)+" }")
	f.do("deny deny_status 400", " { req.fhdr(host) -m reg "+haproxyQuote("^(?!"+validHost+")")+" }")
	f.comment("The request's bucket: the last line that matches decides.")
	anyTenant := false
	for _, r := range slices.Backward(f.routes) {
		condition := f.condition(r)
		id, what := int64(0), "no limit"
		if r.bucket != nil {
			id, what = r.bucket.id(), r.bucket.name()
		} else if r.deny {
			id, what = -1, "denied"
		} else if r.exempt && f.Asks() {
			id = exemptID
		}
		f.do(fmt.Sprintf("set-var(txn.subak) int(%d)", id), condition)
		f.lines[len(f.lines)-1] += " # " + what
		if r.tenant != "" && r.bucket.usage {
			anyTenant = true
			f.nameTenant(r.tenant, condition)
		} else if anyTenant {
			f.do("unset-var(txn.subak_tenant)", condition)
		}
	}
}

// exemptCacheHits emits the rules that take a request out of all limits if HAProxy's cache will serve it.
// cache-use does not end the rules, but only chooses the request's server. The fetch res.cache_hit is
// unavailable in a request's rules, so this reads the name of that server as a log format does.
func (f *frontend) exemptCacheHits() {
	f.comment("A request that an earlier cache-use has found does not reach the origin.")
	f.do("set-var-fmt(txn.subak_server) %s", "")
	const hit = " { var(txn.subak_server) -m str <CACHE> }"
	f.do("set-var(txn.subak) int(0)", hit+" { var(txn.subak) -m int gt 0 }")
	if f.Asks() {
		f.do("unset-var(txn.subak_ask)", hit)
	}
}

func (f *frontend) condition(r route) (text string) {
	m := r.match
	if len(m.Method) > 0 {
		text += f.anyOf("method --", haproxyQuoteAll(m.Method))
		if r.exempt {
			text += " !" + overriddenACL
		}
	}
	if m.Path != "" {
		text += " { path,url_dec -m reg " + haproxyQuote(r.pathPattern()) + " }"
		if r.exempt && r.readsPath() {
			text += " !" + respelledACL
		}
	}
	for _, h := range headerPatterns(m) { // every value of a repeated header must match
		values := haproxyQuote("req.fhdr(" + headerArgument(h[0]) + ")")
		text += " { " + values + " -m found } !{ " + values + " -m reg " + haproxyQuote("^(?!"+h[1]+")") + " }"
	}
	if len(m.Network) > 0 {
		text += f.anyOf("src", haproxyQuoteAll(m.Network))
	}
	return text
}

// refuse emits the rules for HAProxy's own refusals, with the fields of set_wait and the test of is_browser in the Lua module.
func (f *frontend) refuse(condition string) {
	const lookup = "%[var(txn.subak),map_str(" + refusals + ",1),field("
	marks := strings.NewReplacer("%", "%%", rateLimitMark, lookup+"3,:)]", waitMark, lookup+"1,:)]", originMark, "%[req.fhdr(origin)]")
	headers := ""
	for _, h := range f.refusalHeaders() {
		if h[1] != "" {
			headers += " hdr " + haproxyQuote(h[0]) + " " + haproxyQuote(marks.Replace(h[1]))
		}
	}
	if html := strings.NewReplacer("%", "%%", waitMark, lookup+"4,:)]").Replace(f.Page(waitMark)); html != "" {
		f.do("return status 429 content-type text/html lf-string "+haproxyQuote(html)+headers, condition+" { req.fhdr(accept) -m beg text/html,application/xhtml+xml }")
		if last := len(f.lines) - 1; countWords(f.lines[last]) >= wordsMax { // the operator's add_headers matter more
			f.lines = f.lines[:last]
		}
	}
	f.do("return status 429"+headers, condition)
}
