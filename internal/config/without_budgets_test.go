package config

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

const onlyKeyLimit = "key_limits: [{name: k, per: {header: X-Key}, match: {path: /limited}, limit: 1/hour}]"

// fieldCase describes a listener field's expected behaviour in a file without budgets. If neither
// says nor works is set, the field is unrelated to charging: it must load without warnings and
// change the listener.
type fieldCase struct {
	written string
	says    string          // part of the error or warning that explains why the field cannot work
	works   func(*frontend) // checks the field's effect
}

// whileOneIsHeld runs check while a request of tenant a is at the backend.
func whileOneIsHeld(check func(*frontend)) func(*frontend) {
	return func(f *frontend) {
		var held sync.WaitGroup
		held.Go(func() { f.want(200, "GET /hold|X-Tenant: a") })
		<-f.held
		check(f)
		close(f.release)
		held.Wait()
	}
}

func refusalHas(name, value string) func(*frontend) {
	return func(f *frontend) {
		f.send("GET /limited")
		if got := f.send("GET /limited").Header(); !strings.Contains(got.Get(name), value) {
			f.t.Errorf("a refusal has the headers %v, want %s: %s", got, name, value)
		}
	}
}

func exempts(request string) func(*frontend) {
	return func(f *frontend) {
		f.want(200, "POST /limited", request, request)
		f.want(429, "POST /limited")
	}
}

func casesWithoutBudgets(teamFile string) map[string]fieldCase {
	const (
		none     = "this file has no budgets"
		steered  = "steering: price, "
		peers    = "trusted_peers: [192.0.2.0/24], "
		byHeader = peers + "tenant: {header: X-Tenant}, "
	)
	rule := func(fields string) string { return "rules: [{match: {path: /a}, " + fields + "}]" }
	allow := func(match string) string { return peers + "rules: [{match: {" + match + "}, allow: true}]" }
	perTenant := whileOneIsHeld(func(f *frontend) {
		f.want(429, "GET /|X-Tenant: a")
		f.want(200, "GET /|X-Tenant: b|From: 192.0.2.9", "GET /health|X-Tenant: a")
	})
	const onePerTenant = "concurrency: {per_tenant: 1}, rules: [{match: {path: /health}, allow: true}]"
	full := whileOneIsHeld(func(f *frontend) { f.want(503, "GET /") })
	cases := map[string]fieldCase{
		"auth":                {written: "auth: {key_file: " + teamFile + "}"},
		"steering":            {written: "steering: price"},
		"sticky":              {written: steered + "sticky: {header: X-User}"},
		"load_metric":         {written: steered + "load_metric: cpu_utilization"},
		"probe":               {written: "probe: {path: /health}"},
		"export_weights":      {written: "export_weights: {}", says: "export_weights"},
		"check":               {written: "check: {enabled: true}, trusted_hops: 1", works: exempts("GET /v1/check|X-Original-Uri: /other")},
		"quota":               {written: "quota: {enabled: true}", says: "add a listener without backends"},
		"trusted_hops":        {written: "trusted_hops: 1, " + allow("network: [10.0.0.0/8]"), works: exempts("GET /limited|X-Forwarded-For: 10.0.0.1")},
		"trusted_peers":       {written: allow("header: {A: b}"), works: func(f *frontend) { exempts("GET /limited|A: b")(f); f.want(429, "GET /limited|A: b|From: 10.0.0.1") }},
		"client_header":       {written: "client_header: X-Real-IP, " + allow("network: [10.0.0.0/8]"), works: exempts("GET /limited|X-Real-IP: 10.0.0.1")},
		"proxy_protocol_from": {written: "proxy_protocol_from: [10.0.0.0/8]"},
		"headers":             {written: "headers: x", works: refusalHas("X-Ratelimit-Limit", "1")},
		"retry_by":            {written: "retry_by: address", says: "retry_by: has no effect without budgets"},
		"retry_jitter":        {written: "retry_jitter: 5s", works: refusalHas("Retry-After", "3601")},
		"response_timeout":    {written: "response_timeout: 5s"},
		"add_headers":         {written: "add_headers: {A: b}", works: refusalHas("A", "b")},
		"free_preflights":     {written: "free_preflights: true", works: exempts("OPTIONS /limited|Origin: o|Access-Control-Request-Method: GET")},
		"debug":               {written: "debug: true", works: refusalHas("X-Subak-Decision", `key_limit="k"`)},
		"on_unknown":          {written: "on_unknown: deny", says: "no key limit ever applies"},
		"budget":              {written: "budget: b", says: none},
		"default":             {written: "default: {budget: b}", says: none},
		"egress":              {written: "egress: {budget: b}", says: none},
		"charges":             {written: "charges: [{budget: b}]", says: none},
		"wait":                {written: "wait: 5s"},
		"shed":                {written: "shed: {in_flight: 5}"},
		"clearance":           {written: "clearance: true"},
		"refusal_page": {written: "refusal_page: true", works: func(f *frontend) {
			f.send("GET /limited")
			if got := f.send("GET /limited|Accept: text/html").Header().Get("Content-Type"); !strings.HasPrefix(got, "text/html") {
				f.t.Errorf("a refused browser gets %s", got)
			}
		}},
		"rewrite_host": {written: "rewrite_host: true"},
		"behind_cache": {written: "behind_cache: true"},
		"tls":          {written: "tls: {cert_file: missing.pem, key_file: missing.pem}", says: "missing.pem"},
		"limits":       {written: "limits: {in_flight: 1}", works: full},
		"retry":        {written: "retry: {attempts: 3}"},

		"tenant.header":             {written: byHeader + onePerTenant, works: perTenant},
		"tenant.client":             {written: "tenant: {client: true}, " + onePerTenant, works: perTenant},
		"tenant.clearance":          {written: "clearance: true, tenant: {clearance: true}, " + onePerTenant, works: perTenant},
		"tenant.key":                {written: peers + "trusted_hops: 0, tenant: {client: true, key: A}, " + onePerTenant, says: "tenant.key: has no effect"},
		"tenant.priority":           {written: "tenant: {client: true, priority: A}, " + onePerTenant, says: "tenant.priority: has no effect"},
		"concurrency.per_tenant":    {written: byHeader + onePerTenant, works: perTenant},
		"concurrency.per_backend":   {written: "concurrency: {per_backend: 1}", works: full},
		"concurrency.queue":         {written: "concurrency: {per_backend: 1, queue: 1}"},
		"concurrency.queue_timeout": {written: byHeader + "concurrency: {per_tenant: 1, queue: 1, queue_timeout: 1ms}, rules: [{match: {path: /health}, allow: true}]", works: perTenant},

		"rules.allow":         {written: allow("path: /limited"), works: func(f *frontend) { f.want(200, "GET /limited", "GET /limited") }},
		"rules.match.path":    {written: allow("path: /other"), works: exempts("GET /other")},
		"rules.match.method":  {written: allow("method: [GET]"), works: exempts("GET /limited")},
		"rules.match.host":    {written: allow("host: a.test"), says: "by naming this host", works: exempts("GET http://a.test/limited")},
		"rules.match.header":  {written: allow("header: {A: b}"), works: exempts("GET /limited|A: b")},
		"rules.match.network": {written: allow("network: [10.0.0.0/8]"), works: exempts("GET /limited|From: 10.0.0.1")},
		"rules.match.model":   {written: allow("model: small")},

		"rules.match.query":          {written: allow("query: {a: b}, network: [192.0.2.0/24]"), works: exempts("GET /limited?a=b")},
		"rules.match.cookie":         {written: allow("cookie: {a: b}"), says: "lets any client exempt itself", works: exempts("GET /limited|Cookie: a=b")},
		"rules.match.without_header": {written: allow("method: [GET], without_header: [A]"), works: exempts("GET /limited")},
		"rules.match.except_network": {written: allow("except_network: [192.0.2.0/24]"), works: exempts("GET /limited|From: 10.0.0.1")},
		"rules.match.cleared":        {written: "clearance: true, " + allow("method: [GET], cleared: false"), works: exempts("GET /limited")},
		"rules.match.except":         {written: allow("except: {path: /a}"), says: "only in a key limit's own match"},
		"rules.match.descriptor":     {written: allow("descriptor: {a: b}"), says: "is for Envoy's calls"},

		"rules.wait":     {written: rule("wait: 1s")},
		"rules.backends": {written: rule("backends: [{url: 'http://c'}]")},
		"rules.tenant":   {written: peers + "concurrency: {per_tenant: 1}, rules: [{match: {path: /health}, allow: true}, {match: {path: '/*'}, tenant: {header: X-Tenant}}]", works: perTenant},
	}
	for field, value := range map[string]string{
		"budget": "b", "class": "c", "cost": "2", "charges": "[{budget: b}]", "egress": "{budget: b}",
	} {
		cases["rules."+field] = fieldCase{written: rule(field + ": " + value), says: none}
	}
	return cases
}

// fieldsOf lists the fields of a listener, including those nested in the sections that control
// charging.
func fieldsOf(t reflect.Type, path string) (paths []string) {
	for t.Kind() != reflect.Struct {
		t = t.Elem()
	}
	for f := range t.Fields() {
		switch at := yamlfile.Join(path, yamlfile.FieldName(f)); at {
		case "name", "listen", "backends": // every case has them
		case "tenant", "concurrency", "rules", "rules.match":
			paths = append(paths, fieldsOf(f.Type, at)...)
		default:
			paths = append(paths, at)
		}
	}
	return paths
}

func TestWithoutBudgetsEveryListenerFieldWorksOrTheCheckSaysWhyNot(t *testing.T) {
	const backends = "backends: [{url: 'http://b'}], "
	plain, err := Parse("f", []byte(fileWith(onlyKeyLimit, backends+"debug: false")))
	if err != nil {
		t.Fatal(err)
	}
	cases := casesWithoutBudgets(write(t, "search Zq7vK2mXw9Rt4bNc8LpY3hFd6JsG1aUe\n"))
	for _, field := range fieldsOf(reflect.TypeFor[Listener](), "") {
		t.Run(field, func(t *testing.T) {
			c, listed := cases[field]
			if !listed {
				t.Fatal("add this field to casesWithoutBudgets")
			}
			cfg, err := Parse("f", []byte(fileWith(onlyKeyLimit, backends+c.written)))
			said := fmt.Sprint(err)
			if err == nil {
				said = strings.Join(cfg.Warnings(), "\n")
			}
			switch {
			case !strings.Contains(said, c.says) || c.says == "" && said != "":
				t.Errorf("the check says %q, want %q", said, c.says)
			case c.works != nil:
				c.works(newFrontend(t, onlyKeyLimit, c.written))
			case c.says == "" && reflect.DeepEqual(cfg.Listeners, plain.Listeners):
				t.Error("the field was dropped")
			}
		})
	}
}
