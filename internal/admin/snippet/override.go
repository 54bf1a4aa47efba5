package snippet

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A request with a method override (such as X-HTTP-Method-Override) has two methods, and so may
// have to be charged to two classes. nginx and HAProxy can charge only one bucket per request. If
// any rule depends on the method, these proxies therefore let the node decide such requests.

// overriddenACL is the name of the HAProxy ACL that matches requests with a method override.
const overriddenACL = "subak_overridden"

// chargesByMethod reports whether any rule that charges a budget matches on the HTTP method.
func (p *plan) chargesByMethod() bool {
	return slices.ContainsFunc(p.allRoutes(), func(r route) bool { return !r.exempt && len(r.match.Method) > 0 })
}

// readsMethod reports whether any rule or key limit depends on the method.
func (p *plan) readsMethod() bool {
	return slices.ContainsFunc(p.allRoutes(), func(r route) bool { return len(r.match.Method) > 0 }) ||
		slices.ContainsFunc(p.delegated.When, func(w policy.ProxyCondition) bool { return len(w.Methods) > 0 })
}

// luaOverridden returns the Lua condition that matches requests with a method override in nginx. It
// needs only one spelling of each header name, because nginx's header variables do not distinguish
// - from _.
func luaOverridden() string {
	var each []string
	for _, name := range methodoverride.Headers() {
		each = append(each, "var."+nginxVariable(name))
	}
	return "(" + strings.Join(each, " or ") + " or subak.matches(var.args, [[" + methodoverride.QueryPattern + "]]))"
}

// declareOverridden declares overriddenACL, if it is used.
func (f *frontend) declareOverridden() {
	if !f.readsMethod() {
		return
	}
	names := methodoverride.Headers()
	pattern := "(^|,)(" + strings.ReplaceAll(strings.Join(names[:], "|"), "-", "[-_]") + ")(,|$)"
	f.comment("The request asks the backend to use another method.")
	f.lines = append(f.lines,
		"acl "+overriddenACL+" req.hdr_names -m reg -i "+haproxyQuote(pattern),
		"acl "+overriddenACL+" query -m reg "+haproxyQuote(methodoverride.QueryPattern))
}
