package scaffold

import (
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The names of the questions, which are also their flags.
const (
	JobName      = "job"
	Proxy        = "proxy"
	Nodes        = "nodes"
	Weights      = "weights"
	Limit        = "limit"
	Classes      = "classes"
	ClassHeader  = "class-header"
	Each         = "each"
	Header       = "header"
	KeyHeader    = "key-header"
	Backend      = "backend"
	Provider     = "provider"
	Tokens       = "tokens"
	OutputTokens = "output-tokens"
	Teams        = "teams"
	Listen       = "listen"
	Cluster      = "cluster-name"
	Admin        = "admin-listen"
	Gossip       = "gossip-listen"
)

// none is the answer that leaves out an optional part of a job.
const none = "none"

// random is the answer that gives a header a name that no client can guess. A proxy on the node's machine passes on
// its clients' headers, so trusted_peers alone would not keep them from sending it.
const random = "random"

// withHeaderNames returns the answers with a name in place of each random.
func (a Answers) withHeaderNames() Answers {
	named := Answers{}
	maps.Copy(named, a)
	for question, prefix := range map[string]string{ClassHeader: "X-Class-", Header: "X-Tenant-"} {
		if strings.EqualFold(a.get(question), random) {
			named[question] = http.CanonicalHeaderKey(prefix + rand.Text()[:16]) // 80 bits
		}
	}
	return named
}

// Question is one setting of subak init, given as a flag or at an interactive prompt.
type Question struct {
	Name, Default string
	// Prompt is the text of the interactive prompt. If it is empty, the setting can be given only
	// as a flag.
	Prompt string
	// Help is the flag's help text.
	Help string
	// field is a regular expression that matches the paths of the configuration fields set from
	// this answer. It attributes a validation error to the question.
	field string
}

// Questions returns all questions, in the order in which to ask them.
func Questions() []Question {
	return []Question{
		{JobName, Jobs()[0].Name, "Which job?", "the use case: the `NAME` of a job listed above", ""},
		{Proxy, none, "Which proxy of yours enforces it: nginx, haproxy, caddy, traefik or envoy? With none, Subak is the proxy",
			"your `PROXY` that enforces the limits: nginx, haproxy, caddy, traefik or envoy; with none, the node is the reverse proxy", ""},
		{Nodes, "1", "How many nodes on this machine? Or list machines, such as 10.0.0.1,10.0.0.2,10.0.0.3",
			"a number of `NODES` on this machine, or a list of machines, each as HOST or NAME=HOST", `^(nodes(\[\d+\](\.name)?)?$|node\.|gossip\.)`},
		{Weights, "", "", "the nodes' `WEIGHTS`, such as 60,10,30 or ams=6; a node that is cut off serves this part of a limit (default: 1 each)", `\.weight$`},
		{Provider, providers()[0].name, "Which provider: openai, anthropic, gemini or azure?", "for gateway, the `NAME` of the provider: openai (also for servers with a compatible API), anthropic, gemini or azure", ""},
		{Limit, "100/s", "The limit of all nodes together, such as 100/s or 600/min", "the `RATE` that all nodes together admit", `^budgets\[0\](\.limit|$)`},
		{Classes, none, "Classes that divide the limit, highest priority first, such as paid=70%,free=30%",
			"for limit, the `CLASSES` that divide it, highest priority first, each as NAME or NAME=PERCENT", `^budgets\[0\]\.classes|\.class$`},
		{ClassHeader, random, "The header with which your proxy names a request's class. No client can guess a random name",
			"with --classes, the `HEADER` with which your proxy names a request's class; a request without it is in the last class; no client can guess a random name", `\.rules\[\d+\]\.match`},
		{Tokens, "200k/min", "The provider's limit in tokens", "for gateway, the provider's `RATE` limit in tokens, which anthropic and gemini apply only to input; --limit is its limit in calls, by default 500/min", `^budgets\[1\]`},
		{OutputTokens, "", "Its separate limit in output tokens", "for gateway with anthropic, its `RATE` limit in output tokens (default: a fifth of --tokens)", `^budgets\[2\]`},
		{Teams, "search,support", "The teams, each of which gets a key", "for gateway, the `NAMES` of the teams, each of which gets a key", ""},
		{Each, "10/s", "The limit for each client or key, over all nodes, such as 10/s or 100k/month", "for per-client, per-key and api, the `AMOUNT` that each address or key may use, across all nodes; for limit, that of each key, by default none", `^key_limits\[0\]\.limit`},
		{KeyHeader, "X-Api-Key", "The header that has the key", "for per-key, and for limit with --each, the `HEADER` that has the key", `^key_limits\[0\]\.per`},
		{Header, random, "The header with which your proxy names the tenant. No client can guess a random name",
			"for fair, the `HEADER` with which your proxy names the tenant; no client can guess a random name", `\.tenant\b`},
		{Backend, "http://127.0.0.1:9000", "The address of your service", "the `URL` of your service; for gateway, by default the provider's", `\.backends\b`},
		{Listen, "", "", "`IP:PORT` at which the first node takes requests (default: port 8080, or 8081 beside a proxy, or the next free one)", `^(listeners|envoy)\[0\]`},
		{Cluster, "subak", "", "the cluster's `NAME`", `^cluster\.`},
		{Admin, "", "", "`IP:PORT` of the first node's status, metrics and dashboard; a non-loopback address gets a token (default 127.0.0.1:7947)", `^admin\.`},
		{Gossip, "", "", "`IP:PORT` of the first node's gossip (default: port 7946, or the next free one)", ""},
	}
}

// Answers holds the user's answers, by question name.
type Answers map[string]string

// get returns the answer or its default.
func (a Answers) get(name string) string {
	if name == JobName && a.proxyAsJob() != "" {
		return limitJob
	}
	if text, ok := a[name]; ok {
		return strings.TrimSpace(text)
	}
	return a.Default(name)
}

// proxyAsJob returns the proxy that is given in place of a job, or "". It stands for the default job at
// that proxy.
func (a Answers) proxyAsJob() string {
	x, _ := findProxy(strings.TrimSpace(a[JobName]))
	return x.name
}

// Default returns the default of a question, which may depend on earlier answers.
func (a Answers) Default(name string) string {
	if strings.TrimSpace(a[JobName]) == gatewayJob {
		switch name {
		case Limit:
			return "500/min"
		case Backend:
			return a.provider().url
		case OutputTokens:
			return usualOutput(a.get(Tokens))
		}
	}
	if name == Proxy && a.proxyAsJob() != "" {
		return a.proxyAsJob()
	}
	if name == Each && a.get(JobName) == limitJob {
		return none
	}
	all := Questions()
	return all[slices.IndexFunc(all, func(q Question) bool { return q.Name == name })].Default
}

// wants reports whether the answer to a question about an optional part asks for that part.
func (a Answers) wants(question string) bool {
	return a.Applies(question) && !strings.EqualFold(a.get(question), none)
}

// needs returns the question whose optional part another question refines, or "".
func (a Answers) needs(question string) string {
	if a.get(JobName) != limitJob {
		return ""
	}
	return map[string]string{ClassHeader: Classes, KeyHeader: Each}[question]
}

// Applies reports whether a question applies to the chosen job, given the earlier answers.
func (a Answers) Applies(question string) bool {
	if other := a.needs(question); other != "" {
		return a.wants(other)
	}
	switch {
	case question == Backend && a.wants(Proxy): // the user's proxy forwards the requests
		return false
	case question == OutputTokens && !a.provider().limitsOutput:
		return false
	}
	asks := func(job Job) bool { return slices.Contains(job.Asks, question) }
	job, _ := findJob(a.get(JobName))
	return asks(job) || !slices.ContainsFunc(Jobs(), asks)
}

// AnswerError describes an invalid answer and how to fix it.
type AnswerError struct{ Question, What, Fix string }

func (m *AnswerError) Error() string {
	return fmt.Sprintf("--%s: %s; fix: %s", m.Question, m.What, m.Fix)
}

// questionOf returns the name of the question whose answer fills the configuration field at path.
func questionOf(path string) string {
	for _, q := range Questions() {
		if q.field != "" && regexp.MustCompile(q.field).MatchString(path) {
			return q.Name
		}
	}
	return JobName
}

var (
	plainScalar = regexp.MustCompile(`^[A-Za-z][\w.-]*$|^\d[\w.]*/\w+$|^\d[\d.]*%$`)
	yamlWord    = regexp.MustCompile(`(?i)^(y|n|yes|no|on|off|true|false|null)$`)
	onlyPort    = regexp.MustCompile(`^:?\d+$`)
)

// scalar quotes text if necessary, so that every YAML parser reads it as the same string.
func scalar(text string) string {
	if plainScalar.MatchString(text) && !yamlWord.MatchString(text) {
		return text
	}
	return quote(text)
}

func quote(text string) string { return strconv.Quote(text) }

// backendURL completes the short forms 3000, :3000 and localhost:3000.
func backendURL(text string) string {
	switch {
	case onlyPort.MatchString(text):
		return "http://127.0.0.1:" + strings.TrimPrefix(text, ":")
	case text != "" && !strings.Contains(text, "://"):
		return "http://" + text
	}
	return text
}
