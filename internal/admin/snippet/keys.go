package snippet

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// exemptID is the value of the HAProxy variable txn.subak, which normally holds a bucket ID, for
// requests that are exempt from all limits. Like requests with the value 0 (no bucket), they always
// pass the quota check. Unlike those, they are exempt from key limits too. It must equal EXEMPT in
// lua/haproxy.lua.
const exemptID = 1

// proxyPlan returns the conditions under which the proxy must query the node, because a key limit
// may match the request. While no node responds, the proxy refuses those requests. With --fallback pass, it
// refuses only those that may match a strict key limit.
func (w *writer) proxyPlan() (p policy.ProxyPlan, digest string) {
	p = policy.PlanForProxy(w.cfg.KeyPolicy())
	digest = p.Digest()
	if !w.passes[""] {
		for i := range p.When {
			p.When[i].Strict = true
		}
	}
	return p, digest
}

// Asks reports whether the proxy sends the node some requests regardless of its quotas.
func (p *plan) Asks() bool {
	return len(p.delegated.When)+len(p.nodeOnly) > 0 || p.chargesByMethod() || p.readsPaths()
}

// LuaKeys returns the Lua module's settings for key limits, as a Lua table.
func (p *plan) LuaKeys() string {
	names := make([]string, len(p.delegated.Headers))
	for i, name := range p.delegated.Headers {
		names[i] = fmt.Sprintf("%q", name)
	}
	optional := ""
	if p.Clearance != nil {
		optional += ", clearance = true"
	}
	if len(p.nodeOnly) > 0 { // such a rule may exempt one of two requests that have the same keys
		optional += ", uncached = true"
	}
	return fmt.Sprintf("{ digest = %q, headers = { %s }, path = %t, query = %t, client = %t%s }",
		p.digest, strings.Join(names, ", "), p.delegated.Path, p.delegated.Query, p.delegated.Client, optional)
}

// wordPattern returns a regular expression that matches a path which contains word, or contains
// escapes or non-ASCII bytes that could disguise word.
func wordPattern(word string) string { return word + `|%(?!20)|[^\x00-\x7f]` }

// NginxAsks returns the body of the Lua function that decides whether nginx queries the node for a
// request.
func (p *plan) NginxAsks() (lines []string) {
	despiteExemption := ""
	if p.chargesByMethod() || slices.ContainsFunc(p.delegated.When, func(w policy.ProxyCondition) bool { return len(w.Methods) > 0 }) {
		lines = append(lines, "local overridden = "+luaOverridden())
	}
	if byRules := p.luaAsksByRules(); byRules != "" {
		lines = append(lines, "local by_rules = "+byRules)
		despiteExemption = ", by_rules"
	}
	for _, when := range slices.Backward(p.delegated.When) {
		var all []string
		if len(when.Methods) > 0 {
			own := luaAny(when.Methods, func(m string) string { return fmt.Sprintf("var.request_method == %q", strings.ToUpper(m)) })
			all = append(all, "("+own+" or overridden)")
		}
		if when.Word != "" {
			all = append(all, "subak.matches(var.request_uri, "+beforeQuery(wordPattern(when.Word))+")")
		}
		line := fmt.Sprintf("return true, %t%s", when.Strict, despiteExemption)
		if len(all) == 0 {
			return append(lines, line)
		}
		lines = append(lines, "if "+strings.Join(all, " and ")+" then "+line+" end")
	}
	if despiteExemption != "" {
		lines = append(lines, "return by_rules, false, true")
	}
	return lines
}

// luaAsksByRules returns the Lua condition under which only the node can apply the listener's rules, or "".
func (p *plan) luaAsksByRules() string {
	var each []string
	if p.chargesByMethod() {
		each = append(each, "overridden")
	}
	for _, r := range p.nodeOnly {
		each = append(each, "("+cmp.Or(luaCondition(r), "true")+")")
	}
	if p.readsPaths() {
		each = append(each, luaRespelled)
	}
	return strings.Join(each, " or ")
}

// delegateToNode emits the rules that send a request to the node for a decision if a key limit may
// match, or a rule that the proxy cannot apply. Such a request is not also charged to the proxy's local quota.
func (f *frontend) delegateToNode() {
	if !f.Asks() {
		return
	}
	f.comment("The node decides the requests that a key limit or one of its own rules may match, and unusual spellings of a path. Without any node, the strict ones are refused.")
	if f.chargesByMethod() {
		f.set("ask", "str(lenient)", " "+overriddenACL)
	}
	for _, r := range f.nodeOnly {
		f.set("ask", "str(lenient)", f.condition(r))
	}
	if f.readsPaths() {
		f.set("ask", "str(lenient)", " "+respelledACL)
	}
	for _, when := range f.delegated.When {
		condition := fmt.Sprintf(" !{ var(txn.subak) -m int eq %d }", exemptID)
		if when.Word != "" {
			condition += " { path -m reg -i " + haproxyQuote(wordPattern(when.Word)) + " }"
		}
		if len(when.Methods) > 0 {
			condition += f.anyOf("method -i --", haproxyQuoteAll(when.Methods)) + " ||" + condition + " " + overriddenACL
		}
		f.set("ask", map[bool]string{false: "str(lenient)", true: "str(strict)"}[when.Strict], condition)
	}
	if len(f.quotaFields()) > 0 {
		f.lines = append(f.lines, "http-response lua.subak_tell if { var(txn.subak_ask) -m found }")
	}
	for _, name := range f.quotaFields() {
		variable := "var(txn.subak_" + strings.ReplaceAll(strings.ToLower(name), "-", "_") + ")"
		f.lines = append(f.lines, fmt.Sprintf("http-after-response add-header %s %%[%s] if { %[2]s -m found }", name, variable))
	}
	if f.Clearance != nil {
		f.replaceClear()
	}
}

// replaceClear emits the rules that replace a backend's Subak-Clear with the cookie that the node
// has offered.
func (f *frontend) replaceClear() {
	const clears = " if { res.hdr(subak-clear) -i true } { var(txn.subak_cookie) -m found }"
	f.comment("A backend's Subak-Clear becomes the cookie that clears the visitor.")
	f.do("del-header Subak-Clear", "")
	f.lines = append(f.lines, "http-response add-header Set-Cookie %[var(txn.subak_cookie)]"+clears,
		"http-response set-header Cache-Control 'private, no-store'"+clears, "http-response del-header Subak-Clear")
}

// quotaFields lists the response headers that report the rate limit to an admitted client.
func (p *plan) quotaFields() []string { return rateLimitFields(p.Headers) }

func rateLimitFields(format config.Headers) []string {
	switch format {
	case "ietf":
		return []string{"RateLimit-Policy", "RateLimit"}
	case "draft03":
		return []string{"RateLimit-Limit", "RateLimit-Remaining", "RateLimit-Reset"}
	case "x":
		return []string{"X-RateLimit-Limit", "X-RateLimit-Remaining", "X-RateLimit-Reset"}
	}
	return nil
}

// keyEntries lists the entries that Envoy's descriptor must contain for the given key limits to
// work.
func keyEntries(limits []policy.Limit) (entries []string) {
	for _, l := range limits {
		for _, m := range l.AllMatches() {
			for name, needed := range map[string]bool{"method": len(m.Methods) > 0, "host": m.Host != "", clientKey: m.ReadsClient()} {
				if needed {
					entries = append(entries, name)
				}
			}
			entries = slices.AppendSeq(entries, maps.Keys(m.Descriptor))
			for _, name := range m.HeaderNames() {
				entries = append(entries, strings.ToLower(name))
			}
		}
		for _, s := range append(slices.Clone(l.Per), l.PlanBy) {
			switch s.From {
			case policy.Header:
				entries = append(entries, strings.ToLower(s.Name))
			case policy.Descriptor:
				entries = append(entries, s.Name)
			case policy.Cookie:
				entries = append(entries, "cookie")
			case policy.Host:
				entries = append(entries, "host")
			case policy.Client:
				entries = append(entries, clientKey)
			}
		}
	}
	return entries
}
