package scaffold

import (
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// besideProxyPort is the default port of a frontend that serves a proxy on the same machine.
const besideProxyPort = 8081

// The last fields of a listener, which say how its requests arrive.
const (
	withBackend = "{{if .thirdParty}}" + thirdPartyBackend + "{{else}}\n    backends: [{url: {{.backend}}}]{{end}}"
	withQuotas  = "\n    quota: {enabled: true}"
	withChecks  = "\n    check: {enabled: true, refusal_status: 429}\n    trusted_hops: 1"
	// Only Caddy can copy an admitted check's headers to its response.
	withChecksAndHeaders = "\n    check: {enabled: true, refusal_status: 429, admitted_headers: true}\n    trusted_hops: 1"
)

// externalProxy is a proxy of the user's that enforces a job's limits.
type externalProxy struct {
	name   string
	output string // the file for its snippet
	// listenerEnd completes the job's listener. It is empty for Envoy, which has its own frontend.
	listenerEnd string
	// setHeader says how the proxy overwrites HEADER so that the node sees the new value.
	setHeader string
}

func externalProxies() []externalProxy {
	return []externalProxy{
		{"nginx", "subak.conf", withQuotas, `begin content_by_lua_block with ngx.req.set_header("HEADER", VALUE)`},
		{"haproxy", "subak.cfg", withQuotas, `put "http-request set-header HEADER VALUE" above the line "# subak"`},
		{"caddy", "subak.caddy", withChecksAndHeaders, `add "request_header HEADER VALUE" to the site`},
		{"traefik", "traefik-subak.yaml", withChecks, "list a middleware with headers.customRequestHeaders.HEADER before subak@file"},
		{"envoy", "envoy-subak.yaml", "", "set HEADER in a filter before the rate limit filter, such as ext_authz or header_mutation"},
	}
}

func findProxy(name string) (externalProxy, error) {
	for _, x := range externalProxies() {
		if strings.EqualFold(x.name, name) {
			return x, nil
		}
	}
	if slices.Contains([]string{"varnish", "trafficserver", "ats"}, strings.ToLower(name)) {
		return externalProxy{}, &AnswerError{Proxy, name + " sends its misses through the node's own proxy", "leave it out, and follow docs/guides/caches.md"}
	}
	return externalProxy{}, &AnswerError{Proxy, "there is no set-up for " + quote(name), yamlfile.Suggestion(name, append(snippet.Proxies(), none))}
}

// planProxy moves the job from the node's own reverse proxy to the user's proxy, if there is one.
func (p *plan) planProxy() (err error) {
	if implied := p.answers.proxyAsJob(); implied != "" && !strings.EqualFold(implied, p.answers.get(Proxy)) {
		return &AnswerError{Proxy, "contradicts --job " + implied + ", which means --job limit --proxy " + implied, "leave out --job"}
	}
	if !p.answers.wants(Proxy) {
		return nil
	}
	if p.proxy, err = findProxy(p.answers.get(Proxy)); err != nil {
		return err
	}
	// Loading Envoy's file would not find this mistake, because a descriptor key can be any text.
	for _, question := range []string{ClassHeader, Header} {
		if name := p.answers.get(question); !httpguts.ValidHeaderFieldName(name) {
			return &AnswerError{question, quote(name) + " is not a header name", "write a name such as X-Plan, or " + random}
		}
	}
	job := &p.job
	switch {
	case p.proxy.listenerEnd != "":
		job.file = job.limits + job.listener + p.proxy.listenerEnd
	case job.envoy != "":
		job.file = job.limits + job.envoy
	default:
		return &AnswerError{Proxy, "the job " + job.Name + " sends pages and cookies, which Envoy's rate limit service does not", "leave it out, and let Envoy forward its requests to the node"}
	}
	job.port = besideProxyPort
	job.public = false
	job.purpose, job.command = p.proxy.snippetStep()
	return nil
}

// snippetStep returns the commands that write the proxy's files. They include the Lua module, because it
// is preinstalled only by the deb and rpm packages.
func (x externalProxy) snippetStep() (purpose, commands string) {
	command := "subak snippet " + x.name
	if snippet.Module(x.name) == "" {
		return "Write the proxy's side. Its first lines say how to include it", command + " -c " + SharedFile + " > " + x.output
	}
	module := "subak-" + x.name + ".lua"
	purpose = "Write the Lua module, which the proxy's user must be able to read, and the proxy's side.\n" +
		"The first lines of " + x.output + " say how to include it"
	return purpose, command + " --lua > " + module + "\n" + command + " -c " + SharedFile + " --module " + module + " > " + x.output
}

// credentialAdvice returns what to add to the step of subak snippet in a cluster, where the proxy asks the other nodes too.
func (p *plan) credentialAdvice() string {
	if p.proxy.name == "" || len(p.nodes) == 1 {
		return ""
	}
	return ".\nRun this on each proxy's machine, as a user who can read the gossip key. It also writes\n" +
		"subak-proxy-*.pem, with which the proxy asks the other nodes: keep that file secret"
}

// descriptorKey returns the key under which Envoy sends the header that a question names.
func (p *plan) descriptorKey(question string) string {
	return scalar(strings.ToLower(p.answers.get(question)))
}
