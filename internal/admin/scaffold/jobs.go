package scaffold

import (
	"slices"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Job is something that a first cluster does. Its texts are templates over [values].
type Job struct {
	Name, About string
	// Asks names the questions that only some jobs have.
	Asks []string
	// file is the budgets and the doors.
	file string
	// port is where its door listens by default. A door that is for a proxy on the same
	// machine stays on loopback; a public one takes every address of a machine of its own.
	port   uint16
	public bool
	// purpose says what the lines of command do, once the nodes run.
	purpose, command string
	// gateway says that it stands between teams and a provider; see gateway.go.
	gateway bool
}

// Jobs returns all jobs. The first is the default.
func Jobs() []Job {
	return []Job{
		proxy("limit", "one limit in front of a service", budget("")+listener, Limit),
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
	}
}

const (
	bareListener  = "listeners:\n  - name: web\n    listen: {{.listen}}"
	listener      = bareListener + "\n    budget: api"
	quotaListener = listener + "\n    quota: {enabled: true}"
	checkListener = listener + "\n    check: {enabled: true, refusal_status: 429}\n    trusted_hops: 1"
	envoyFrontend = "envoy:\n  - name: envoys\n    listen: {{.listen}}\n    rls: true\n    default: {budget: api, class: default}\n    domains: [{name: edge, budget: api, class: default}]"
)

func budget(more string) string { return "budgets:\n  - {name: api, limit: {{.limit}}" + more + "}\n" }

func keyLimit(name, per string) string {
	return "key_limits:\n  - {name: " + name + ", per: {" + per + "}, limit: {{.each}}}\n"
}

func perKey() Job {
	const header = `{{index . "` + KeyHeader + `"}}`
	job := proxy("per-key", "a limit for each API key, over all nodes", keyLimit("per-key", "header: "+header)+bareListener, Each, KeyHeader)
	job.command = "curl -i -H {{.sample}} {{.url}}"
	return job
}

// proxy is a job in which the node forwards requests itself. The file ends with its listener.
func proxy(name, about, file string, asks ...string) Job {
	return Job{
		Name: name, About: about, Asks: append(asks, Backend), port: 8080, public: true,
		file:    file + "\n    backends: [{url: {{.backend}}}]",
		purpose: "Send a request. Over the limit it gets 429; 502 means that your service does not answer",
		command: "curl -i {{.url}}",
	}
}

// externalProxy is a job in which the node decides for the proxy of that name.
func externalProxy(name, about, frontend, output string) Job {
	return Job{
		Name: name, About: about, Asks: []string{Limit}, file: budget("") + frontend, port: 8081,
		purpose: "Write the proxy's side. Its first lines say how to include it",
		command: "subak snippet " + name + " -c " + SharedFile + " > " + output,
	}
}

// withQuotas is a job for a proxy that loads a Lua module. Without a package, none is installed.
func withQuotas(name, about, output string) Job {
	job, module := externalProxy(name, about, quotaListener, output), "subak-"+name+".lua"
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
