package scaffold

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/gateway/teams"
)

const (
	gatewayJob = "gateway"
	// maxGatewayLines is the maximum number of lines in a generated gateway configuration.
	maxGatewayLines = 15
	// gatewayDrain lets a stopping node finish the longest calls. The providers' SDKs allow ten minutes
	// for a call, and streams can take longer.
	gatewayDrain = "drain: 15m"
	// gatewayWait lets a team's calls queue, because Codex CLI abandons its task at a 429. It is below the
	// five minutes for which Node.js waits for a response's headers. Gemini CLI needs geminiPatience.
	gatewayWait = "4m"
	// geminiPatience covers gatewayWait and the response. By default, Gemini CLI hangs up after a minute, and then
	// joins the queue at its end.
	geminiPatience = "GEMINI_API_HEADERS_TIMEOUT_MS=600000"
)

func gateway() Job {
	return Job{
		Name: gatewayJob, About: "one account at a provider of language models, shared by teams with keys of their own",
		Asks: []string{Provider, Limit, Tokens, OutputTokens, Teams, Backend}, port: 8080, gateway: true,
		file: `budgets: [{name: calls, limit: {{.limit}}, adapt: true, tenants: {fair: true}},
{{- if index . "output-tokens"}}
          {name: input, limit: {{.tokens}}, adapt: true, tenants: {fair: true}}, {name: output, limit: {{index . "output-tokens"}}, adapt: true, tenants: {fair: true}}]
{{- else}} {name: tokens, limit: {{.tokens}}, adapt: true, tenants: {fair: true}}]
{{- end}}
listeners:
  - name: gateway
    listen: {{.listen}}
    auth: {key_file: ` + TeamFile + `, spent_status: 402}
    backends: [{url: {{.backend}}, set_headers: { {{- .credential -}} , ` + withoutCaller + `}}]
    wait: ` + gatewayWait + `
    budget: calls
    charges: [{{.charges}}]`,
		purpose: "Make a call with a team's key. An SDK needs only that key and this address",
		command: `KEY=$(awk '$1 == "{{.team}}" {print $2; exit}' ` + TeamFile + ")\n" + `curl {{.call}} -H "Authorization: Bearer $KEY" -H 'Content-Type: application/json' {{.body}}`,
	}
}

// provider describes how to call a model provider's API.
type provider struct {
	name, url        string
	header, variable string // the HTTP header and the environment variable for the API key
	path, body       string // URL path and remaining curl arguments of an example call
	tokenLimits
}

// tokenLimits describes a provider's limits on tokens.
type tokenLimits struct {
	charges      string
	limitsOutput bool // output has a limit of its own
}

func providers() []provider {
	const hello = `"messages":[{"role":"user","content":"Hello"}]}'`
	together := tokenLimits{charges: "{budget: tokens, measure: llm-tokens}"}
	inputOnly := tokenLimits{charges: "{budget: tokens, measure: llm-input-tokens}"}
	apart := tokenLimits{"{budget: input, measure: llm-input-tokens}, {budget: output, measure: llm-output-tokens}", true}
	return []provider{
		{"openai", "https://api.openai.com", "Authorization", "OPENAI_API_KEY", "v1/chat/completions", `-d '{"model":"gpt-4o-mini",` + hello, together},
		{"anthropic", "https://api.anthropic.com", "x-api-key", "ANTHROPIC_API_KEY", "v1/messages", `-H 'anthropic-version: 2023-06-01' -d '{"model":"claude-haiku-4-5","max_tokens":100,` + hello, apart},
		{"gemini", "https://generativelanguage.googleapis.com", "x-goog-api-key", "GEMINI_API_KEY", "v1beta/models/gemini-2.5-flash:generateContent", `-d '{"contents":[{"parts":[{"text":"Hello"}]}]}'`, inputOnly},
		{"azure", "", "api-key", "AZURE_OPENAI_API_KEY", "openai/v1/chat/completions", `-d '{"model":"YOUR-DEPLOYMENT",` + hello, together},
	}
}

// provider returns the chosen provider, or the zero value if the name is unknown.
func (a Answers) provider() provider {
	all := providers()
	if i := slices.IndexFunc(all, func(p provider) bool { return strings.EqualFold(p.name, a.get(Provider)) }); i >= 0 {
		return all[i]
	}
	return provider{}
}

// planGateway validates the gateway's provider, backend and team names, which loading the generated
// configuration would not check.
func (p *plan) planGateway() error {
	if !p.job.gateway {
		return nil
	}
	name := p.answers.get(Provider)
	if p.answers.provider().name == "" {
		var names []string
		for _, known := range providers() {
			names = append(names, known.name)
		}
		return &AnswerError{Provider, "there is no provider " + quote(name), "write " + yamlfile.OneOf(names) + "; for any other that speaks the API of OpenAI, write openai, and its URL as --" + Backend}
	}
	if p.answers.get(Backend) == "" {
		return &AnswerError{Backend, "is missing", "write the provider's URL, such as https://NAME.openai.azure.com"}
	}
	if a, err := yamlfile.ParseAddrPort(p.answers.get(Listen)); err == nil && !onlyPort.MatchString(p.answers.get(Listen)) && !a.Addr().Unmap().IsLoopback() {
		return &AnswerError{Listen, "would have teams send their keys over a network without TLS", "leave it out, and then set listen in " + SharedFile + " together with tls"}
	}
	if p.answers.provider().name == "gemini" {
		p.job.purpose += ".\nA call may queue for " + gatewayWait + ", so Gemini CLI also needs " + geminiPatience
	}
	if !p.local() {
		p.job.purpose += ".\nFor teams on other machines, add tls to the listener, and let it listen on 0.0.0.0"
	}
	const fix = "write names of letters, digits and dashes, such as search,support"
	names := p.answers.get(Teams)
	if !strings.Contains(names, ",") { // without any comma, spaces separate the names
		names = strings.Join(strings.Fields(names), ",")
	}
	for name := range strings.SplitSeq(names, ",") {
		words := strings.Fields(name)
		if len(words) == 0 {
			continue
		}
		name = strings.Join(words, " ")
		if len(words) > 1 {
			return &AnswerError{Teams, quote(name) + " has a space, which a team's name cannot have", "write " + strings.Join(words, "-") + ", or a comma between two teams"}
		}
		if list, err := teams.Parse(name + " sk-any"); err != nil || !list.Has(name) {
			return &AnswerError{Teams, quote(name) + " cannot be a team's name", fix}
		}
		p.teams = append(p.teams, name)
	}
	if len(p.teams) == 0 {
		return &AnswerError{Teams, "names no team", fix}
	}
	return nil
}

// addGateway adds the template values that the gateway job needs.
func (p *plan) addGateway(v values) {
	if !p.job.gateway {
		return
	}
	to := p.answers.provider()
	value := to.reference()
	if to.header == "Authorization" {
		value = "Bearer " + value
	}
	v["credential"] = to.header + ": " + quote(value)
	v["team"] = p.teams[0]
	v["body"] = to.body
	v["call"] = shellQuote("http://" + dial(p.nodes[0].frontend) + "/" + to.path)
	v[Backend], v[Tokens] = scalar(providerURL(p.answers.get(Backend))), scalar(inTokens(p.answers.get(Tokens)))
	v["charges"], v[OutputTokens] = to.charges, ""
	if to.limitsOutput {
		v[OutputTokens] = scalar(inTokens(p.answers.get(OutputTokens)))
	}
}

// usualOutput returns the limit on output that Anthropic's usage tiers usually pair with a limit on
// input.
func usualOutput(input string) string {
	const inputsPerOutput, microsPerMinute = 5, 1e6 / 60.0
	amount, _ := config.ParseAmount(inTokens(input)) // an error is reported when the file is loaded
	return fmt.Sprintf("%.0f/min", max(float64(amount.Rate)/microsPerMinute/inputsPerOutput, 1))
}

// providerURL completes a provider's URL. A bare domain name such as api.example.com gets https, so
// that the API key is not sent without TLS.
func providerURL(text string) string {
	host, _, _ := strings.Cut(text, "/")
	if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ".") && !strings.Contains(host, ":") {
		return "https://" + text
	}
	return backendURL(text)
}

// inTokens adds the unit to a rate that has none: 200k/min becomes "200k tokens/min".
func inTokens(rate string) string {
	if amount, period, ok := strings.Cut(strings.Replace(rate, " per ", "/", 1), "/"); ok && !strings.Contains(amount, "token") && !strings.Contains(amount, "$") && !strings.Contains(strings.ToUpper(amount), "USD") {
		return strings.TrimSpace(amount) + " tokens/" + period
	}
	return rate
}

func (p provider) reference() string { return "${env:" + p.variable + "}" }

func (p *plan) variables() []string {
	if !p.job.gateway {
		return nil
	}
	return []string{p.answers.provider().variable}
}

// withAnyKey replaces the reference to the provider's API key with a placeholder, so that the file
// can be validated without the key.
func (p *plan) withAnyKey(file string) string {
	return strings.ReplaceAll(file, p.answers.provider().reference(), "key")
}

// withSchema prepends the schema comment for editors, unless a gateway's file would then exceed
// maxGatewayLines.
func (p *plan) withSchema(file string) string {
	if p.job.gateway && strings.Count(file, "\n") >= maxGatewayLines {
		return file
	}
	return schemaComment + file
}
