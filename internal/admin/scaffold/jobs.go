package scaffold

import (
	"slices"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Job is a use case for which subak init can generate a configuration. Its fields file and command
// are text templates that are filled in with [values].
type Job struct {
	Name, About string
	// Asks lists the job-specific questions that apply to this job.
	Asks []string
	// file is the template for the budgets, key limits and frontends.
	file string
	// parts is zero unless the job can be enforced at the user's proxy; see proxies.go.
	parts
	// port is the frontend's default port. If public is set, and each node has its own machine, the
	// frontend listens on all IP addresses. If public is not set, the frontend serves a proxy on
	// the same machine, and listens on loopback only.
	port   uint16
	public bool
	// command is the template for the commands to run once the nodes are up, and purpose describes
	// those commands.
	purpose, command string
	// gateway is set for the job that shares a model provider's account among teams; see
	// gateway.go.
	gateway bool
	// limitAPI is set if the frontend is the limit API, which needs a token unless it is on loopback.
	limitAPI bool
	// list is a sample of a file that the user fills in, or zero.
	list File
	// prepare says what to do before command, in whole lines.
	prepare string
}

// parts holds the templates from which a job's file is composed, wherever the job is enforced.
type parts struct {
	limits   string // the budgets and key limits
	listener string // without the fields that say how requests arrive
	envoy    string // replaces the listener for Envoy; empty if Envoy cannot do the job
}

// Jobs returns all jobs. The first is the default.
func Jobs() []Job {
	return []Job{limit(), perClient(), perKey(), fair(), gateway(), limitAPI(), edge()}
}

const (
	bareListener  = "listeners:\n  - name: web\n    listen: {{.listen}}{{.trust}}"
	listener      = bareListener + "\n    budget: api"
	bareEnvoy     = "envoy:\n  - name: envoys\n    listen: {{.listen}}{{with .callers}}\n    trusted_peers: {{.}}   # add the networks of your other Envoys{{end}}\n    rls: true"
	envoyFrontend = bareEnvoy + `
    default: {budget: api, class: {{.lastClass}}}
    domains:
      - name: edge
        budget: api
        class: {{.lastClass}}`
)

func budget(more string) string {
	return "budgets:\n  - {name: api, limit: {{.limit}}" + more + "}\n"
}

// limitPerKey leaves out browsers' CORS preflights, which would otherwise all count as the empty key.
const limitPerKey = `key_limits:
  - name: per-key
    per: {header: {{index . "` + KeyHeader + `"}}}
    limit: {{.each}}
    match: {except: {method: [OPTIONS], without_header: [{{index . "` + KeyHeader + `"}}]}}   # a browser's preflight never has the key
  - {name: preflights, match: {method: [OPTIONS]}, per: {client: true}, limit: 600/min}
`

// limitPerClient has a burst only with the default amount. An amount that the user gave means what it says.
const limitPerClient = `key_limits:
  - {name: per-client, per: {client: true}, limit: {{.each}}{{if .defaultEach}}, burst: 100}   # a whole page at once{{else}}}{{end}}
`

func perClient() Job {
	file := parts{budget("") + limitPerClient, listener, envoyFrontend}
	return proxy("per-client", "one limit, and a limit for each client address", file, Limit, Each)
}

func fair() Job {
	file := parts{
		limits:   budget(", tenants: {fair: true}"),
		listener: listener + "\n    tenant: {header: {{.header}}}",
		envoy:    envoyFrontend + "\n        rules: [{match: { {{- .tenantKey}}: \"*\"}, tenant: {{.tenantKey}}}]",
	}
	job := proxy("fair", "one limit, shared fairly among tenants that a header names", file, Limit, Header)
	job.command = "curl -i -H {{.tenantSample}} {{.url}}"
	return job
}

func perKey() Job {
	job := proxy("per-key", "a limit for each API key, over all nodes", parts{limitPerKey, bareListener, bareEnvoy}, Each, KeyHeader)
	job.command = "curl -i -H {{.sample}} {{.url}}"
	return job
}

func limitAPI() Job {
	return Job{
		Name: "api", About: "limits in your own code, which asks the node over HTTP", Asks: []string{Each}, port: 7900, public: true, limitAPI: true,
		file: "key_limits:\n  - {name: per-user, limit: {{.each}}}\nlimit_api:\n  listen: {{.listen}}{{with .apiToken}}\n  token_file: {{.}}{{end}}" +
			"{{with .callers}}\n  trusted_peers: {{.}}   # the token travels in clear text: add your servers' private networks, or replace this by tls{{end}}",
		purpose: `Ask for a decision. Over the limit, the answer has "allowed":false`,
		command: `curl {{.apiURL}}{{with .apiToken}} -H "Authorization: Bearer $(cat {{.}})"{{end}} -H 'Content-Type: application/json' -d '{"name": "per-user", "key": "alice"}'`,
	}
}

// proxy returns a job that limits HTTP requests. The node is the reverse proxy, unless the user names
// another.
func proxy(name, about string, file parts, asks ...string) Job {
	return Job{
		Name: name, About: about, Asks: append(asks, Proxy, Backend), port: 8080, public: true,
		parts:   file,
		file:    file.limits + file.listener + withBackend,
		purpose: "Send a request. Over the limit it gets 429; 502 means that your service does not answer",
		command: "curl -i {{.url}}",
	}
}

func findJob(name string) (Job, error) {
	var names []string
	for _, job := range Jobs() {
		names = append(names, job.Name)
	}
	if i := slices.Index(names, name); i >= 0 {
		return Jobs()[i], nil
	}
	return Job{}, &AnswerError{JobName, "there is no job " + quote(name), yamlfile.Suggestion(name, append(names, snippet.Proxies()...))}
}
