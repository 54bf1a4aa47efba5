package nodes

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/config"
)

// This file runs virtual nodes with the files that subak init writes.

const (
	// initBudget is the limit of the jobs' budgets, per second.
	initBudget = 400
	// initKeys is the number of keys, clients, tenants or domains that send requests.
	initKeys   = 200
	initSecret = "c3ViYWstc3ViYWstc3ViYWstc3ViYWstc3ViYWstc3U="
	teamKey    = "sk-0123456789abcdef0123456789abcdef"
)

// initJob is a job of subak init, and the requests that its users send.
type initJob struct {
	name    string
	answers scaffold.Answers
	// edit has pairs of old and new text for the file, and raise those of a reload that raises a limit.
	edit, raise []string
	// prepare completes the request of a key, and returns its target and body.
	prepare func(r *http.Request, key int) (target, body string)
	// floodedClass is the lowest class of the budget api, or "".
	floodedClass string
}

func initJobs() []initJob {
	limit := fmt.Sprint(initBudget, "/s")
	raiseLimit, raiseEach := []string{limit, fmt.Sprint(initBudget+100, "/s")}, []string{"100/min", "120/min"}
	withHeader := func(name, format string) func(*http.Request, int) (string, string) {
		return func(r *http.Request, key int) (string, string) {
			r.Header.Set(name, fmt.Sprintf(format, key))
			return "/", ""
		}
	}
	perKey := scaffold.Answers{"job": "per-key", "each": "100/min"}
	raiseCap := []string{"limit: 5/s", "limit: 6/s"}
	return []initJob{
		{name: "edge", answers: scaffold.Answers{"job": "edge"}, raise: raiseCap, prepare: visitDomain},
		{name: "edge-check", answers: scaffold.Answers{"job": "edge", "proxy": "caddy"}, raise: raiseCap, prepare: checkDomain},
		{name: "limit", answers: scaffold.Answers{"limit": limit, "classes": "paid=70%,free=30%", "class-header": "X-Class"}, raise: raiseLimit, prepare: callAsPaid, floodedClass: "free"},
		{name: "fair", answers: scaffold.Answers{"job": "fair", "limit": limit, "header": "X-Tenant"}, raise: raiseLimit, prepare: withHeader("X-Tenant", "tenant-%d")},
		{
			name: "per-client", answers: scaffold.Answers{"job": "per-client", "limit": limit}, raise: raiseLimit,
			edit: []string{"    budget: api\n", "    budget: api\n    trusted_hops: 1\n    trusted_peers: [127.0.0.0/8]\n"}, prepare: withHeader("X-Forwarded-For", "192.0.2.%d"),
		},
		{name: "per-key", answers: perKey, raise: raiseEach, prepare: withHeader("X-Api-Key", "key-%d")},
		{name: "strict", answers: perKey, edit: []string{"100/min\n", "100/min\n    strict: true\n"}, raise: raiseEach, prepare: withHeader("X-Api-Key", "key-%d")},
		{name: "api", answers: scaffold.Answers{"job": "api", "each": "100/min"}, raise: raiseEach, prepare: callLimitAPI},
		{name: "gateway", answers: scaffold.Answers{"job": "gateway", "limit": limit, "tokens": "100M/min"}, raise: raiseLimit, prepare: callModel},
	}
}

func initJobNamed(name string) initJob {
	jobs := initJobs()
	return jobs[slices.IndexFunc(jobs, func(j initJob) bool { return j.name == name })]
}

func domainOf(key int) string { return fmt.Sprintf("site%d.example", key) }

func visitDomain(r *http.Request, key int) (target, body string) {
	r.Host = domainOf(key)
	return "/", ""
}

// checkDomain asks as a proxy does with forward-auth. Such a request cannot queue.
func checkDomain(r *http.Request, key int) (target, body string) {
	r.Header.Set("X-Forwarded-Host", domainOf(key))
	r.Header.Set("X-Forwarded-Method", http.MethodGet)
	r.Header.Set("X-Forwarded-Uri", "/")
	r.Header.Set("X-Forwarded-For", "192.0.2.1")
	return "/v1/check?timeout=1500ms", ""
}

func callAsPaid(r *http.Request, _ int) (target, body string) {
	r.Header.Set("X-Class", "paid")
	return "/", ""
}

func callLimitAPI(r *http.Request, key int) (target, body string) {
	r.Header.Set("Authorization", "Bearer "+initSecret)
	return "/v1/limit", fmt.Sprintf(`{"name": "per-user", "key": "user-%d"}`, key)
}

func callModel(r *http.Request, _ int) (target, body string) {
	r.Header.Set("Authorization", "Bearer "+teamKey)
	return "/v1/chat/completions", `{"model": "gpt-4o", "max_tokens": 10, "messages": [{"role": "user", "content": "hello"}]}`
}

// respondAsOrigin is the backend of all jobs.
func respondAsOrigin(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"choices": [], "usage": {"prompt_tokens": 5, "completion_tokens": 5}}`)
}

// useInitFiles makes the machines load files of subak init, and returns the shared file. Pass it to Start, with
// bootstrapLine at the first start.
func (v *virtual) useInitFiles(job initJob, auto bool) (shared string) {
	var machines []string
	for machine := range v.plan.Nodes {
		machines = append(machines, fmt.Sprintf("%s=%s", history.Name(machine), addressOf(machine)))
	}
	answers := maps.Clone(job.answers)
	answers[scaffold.Nodes] = strings.Join(machines, ",")
	backend := v.ServeBackend(http.HandlerFunc(respondAsOrigin))
	if answers.Applies(scaffold.Backend) {
		answers[scaffold.Backend] = backend
	}
	setup, err := scaffold.New(scaffold.Options{Answers: answers, Auto: auto, Free: func(netip.AddrPort) bool { return true }})
	v.check(err)

	for _, name := range setup.Secrets {
		v.writeFile(name, initSecret)
	}
	v.writeFile(scaffold.TeamFile, "search "+teamKey)
	domains := "domain,limit\n"
	for key := range initKeys {
		domains += domainOf(key) + ",10/s\n"
	}
	v.writeFile(scaffold.DomainFile, domains)
	v.load = v.loadInitFiles
	// The virtual machines share their loopback addresses, so each needs its own.
	shared = regexp.MustCompile(`"(0\.0\.0\.0|127\.0\.0\.1):\d+"`).ReplaceAllLiteralString(setup.Files[0].Text, "$LISTENER")
	shared = strings.Replace(shared, "requests: refused", "requests: refused, file: "+os.DevNull, 1)
	return strings.NewReplacer(job.edit...).Replace(shared)
}

// bootstrapLine stands for the flags --bootstrap and --founder.
const bootstrapLine = "# --bootstrap\n"

func (v *virtual) loadInitFiles(machine int, shared string) *config.Config {
	state := ""
	if strings.Contains(shared, bootstrapLine) {
		state = ", state: new"
	}
	own := fmt.Sprintf("node: {name: %s}\ncluster: {data_dir: %q%s}\nadmin: {listen: %q}\n", v.name(machine), v.dirs[machine], state, v.Admin(machine))
	if state != "" && strings.Contains(shared, "nodes: auto") {
		own += "membership: {founder: a}\n"
	}
	shared = strings.Replace(shared, "$LISTENER", v.Listener(machine), 1)
	cfg, err := config.Load([]string{v.writeFile(scaffold.SharedFile, shared), v.writeFile("node.yaml", own)}, []string{"OPENAI_API_KEY=key"}, nil)
	v.check(err)
	return cfg
}

func (v *virtual) writeFile(name, text string) (path string) {
	path = filepath.Join(v.root, name)
	v.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}
