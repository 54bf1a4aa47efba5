package scaffold

import (
	"slices"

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
	// quotas is set if the proxy decides from quotas, and so cannot wait for tokens from peers.
	quotas bool
	// list is a sample of a file that the user fills in, or zero.
	list File
}

// Jobs returns all jobs. The first is the default.
func Jobs() []Job {
	return []Job{
		limit(),
		proxy("per-client", "the same, and a limit for each client address", budget("")+keyLimit("per-client", "client: true")+listener, Limit, Each),
		perKey(),
		proxy("fair", "one limit, shared fairly among tenants that a header names",
			budget(", tenants: {fair: true}")+listener+"\n    tenant: {header: {{.header}}}", Limit, Header),
		withQuotas("nginx", "nginx decides, from quotas that the node assigns", "subak.conf"),
		withQuotas("haproxy", "HAProxy decides, from quotas that the node assigns", "subak.cfg"),
		externalProxy("caddy", "Caddy asks the node about each request", checkListener, "subak.caddy"),
		externalProxy("traefik", "Traefik asks the node about each request", checkListener, "traefik-subak.yaml"),
		externalProxy("envoy", "Envoy asks the node about each request", envoyFrontend, "envoy-subak.yaml"),
		gateway(),
		limitAPI(),
		edge(),
	}
}

const (
	bareListener  = "listeners:\n  - name: web\n    listen: {{.listen}}"
	listener      = bareListener + "\n    budget: api"
	quotaListener = listener + "\n    quota: {enabled: true}"
	checkListener = listener + "\n    check: {enabled: true, refusal_status: 429}\n    trusted_hops: 1"
	envoyFrontend = "envoy:\n  - name: envoys\n    listen: {{.listen}}\n    rls: true\n    default: {budget: api, class: default}\n    domains: [{name: edge, budget: api, class: default}]"
)

// budgetsHead begins the list of budgets, and explains the takeover that they have in a cluster.
const budgetsHead = `{{if .takeover}}# With takeover: 0%, the peers use a stopped node's part of a limit, and a node that is cut off keeps its own.
{{end}}budgets:
`

func budget(more string) string {
	return budgetsHead + "  - {name: api, limit: {{.limit}}" + more + "{{with .takeover}}, takeover: {{.}}{{end}}}\n"
}

func keyLimit(name, per string) string {
	return "key_limits:\n  - {name: " + name + ", per: {" + per + "}, limit: {{.each}}}\n"
}

func limitPerKey() string { return keyLimit("per-key", `header: {{index . "`+KeyHeader+`"}}`) }

func perKey() Job {
	job := proxy("per-key", "a limit for each API key, over all nodes", limitPerKey()+bareListener, Each, KeyHeader)
	job.command = "curl -i -H {{.sample}} {{.url}}"
	return job
}

func limitAPI() Job {
	return Job{
		Name: "api", About: "limits in your own code, which asks the node over HTTP", Asks: []string{Each}, port: 7900, public: true, limitAPI: true,
		file:    "key_limits:\n  - {name: per-user, limit: {{.each}}}\nlimit_api:\n  listen: {{.listen}}{{with .apiToken}}\n  token_file: {{.}}{{end}}",
		purpose: `Ask for a decision. Over the limit, the answer has "allowed":false`,
		command: `curl {{.apiURL}}{{with .apiToken}} -H "Authorization: Bearer $(cat {{.}})"{{end}} -H 'Content-Type: application/json' -d '{"name": "per-user", "key": "alice"}'`,
	}
}

// proxy returns a job in which the node itself is the reverse proxy. The template file must end
// with the listener's section, because proxy appends the backends field to that section.
func proxy(name, about, file string, asks ...string) Job {
	return Job{
		Name: name, About: about, Asks: append(asks, Backend), port: 8080, public: true,
		file:    file + "\n    backends: [{url: {{.backend}}}]",
		purpose: "Send a request. Over the limit it gets 429; 502 means that your service does not answer",
		command: "curl -i {{.url}}",
	}
}

// externalProxy returns a job in which the node makes the decisions for the named proxy.
func externalProxy(name, about, frontend, output string) Job {
	return Job{
		Name: name, About: about, Asks: []string{Limit}, file: budget("") + frontend, port: 8081,
		purpose: "Write the proxy's side. Its first lines say how to include it",
		command: "subak snippet " + name + " -c " + SharedFile + " > " + output,
	}
}

// withQuotas returns a job for an external proxy that enforces quotas with a Lua module. The job's
// commands include one that writes the module to a file, because the module is preinstalled only by
// the deb and rpm packages.
func withQuotas(name, about, output string) Job {
	job, module := externalProxy(name, about, quotaListener, output), "subak-"+name+".lua"
	job.quotas = true
	job.purpose = "Write the Lua module, which the proxy's user must be able to read, and the proxy's side.\n" +
		"The first lines of " + output + " say how to include it"
	job.command = "subak snippet " + name + " --lua > " + module + "\n" +
		"subak snippet " + name + " -c " + SharedFile + " --module " + module + " > " + output
	return job
}

func findJob(name string) (Job, error) {
	var names []string
	for _, job := range Jobs() {
		names = append(names, job.Name)
	}
	if i := slices.Index(names, name); i >= 0 {
		return Jobs()[i], nil
	}
	return Job{}, &AnswerError{JobName, "there is no job " + quote(name), yamlfile.Suggestion(name, names)}
}
