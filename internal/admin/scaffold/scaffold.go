// Package scaffold generates the configuration files and start commands of a first cluster from the
// user's answers to subak init. It does no I/O: cmd/internal/cli prompts for the answers and writes
// the files.
//
// To add a use case, add a row to [Jobs], and rows to [Questions] if it needs new settings. Answers
// are validated by loading the generated configuration, so that the rules of package config are not
// duplicated here.
package scaffold

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"text/template"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The names of the files. They are relative, so that a directory can be copied to a machine.
const (
	SharedFile    = "subak.yaml"
	SchemaFile    = "subak.schema.json"
	KeyFile       = "gossip.keys"
	TokenFile     = "admin.token"
	ReadTokenFile = "read.token"
	APITokenFile  = "limit-api.token"
	TeamFile      = "teams.txt"
	DataDir       = "data"
)

// machineDataDir is the data directory on a node's own machine. The systemd unit sets the variable, and
// does not let the node write beside its configuration.
const machineDataDir = `"${env:STATE_DIRECTORY:-` + DataDir + `}"`

// listenVariable is the environment variable that gives each local node its own frontend address. A
// flag cannot do that, because there are no flags for configuration fields inside lists.
const listenVariable = "LISTEN"

// Options are the inputs of [New].
type Options struct {
	Answers Answers
	// Auto generates `nodes: auto`, with which a node joins the cluster when it starts and leaves
	// when it stops.
	Auto bool
	// Free reports whether an address of this machine can be listened on.
	Free func(netip.AddrPort) bool
}

// Setup holds the generated files and instructions for a first cluster.
type Setup struct {
	// Files are the configuration files. The first is shared by all nodes.
	Files []File
	// Secrets names the files that the caller must create, each with a random key.
	Secrets []string
	Steps   []Step
	// First is the name of the first node.
	First string
	// Teams names the teams for which the caller must write a random key to TeamFile.
	Teams []string
	// Variables names the environment variables that the user must set for a node.
	Variables []string
	// Samples are files that the user fills in. The caller writes those that do not exist yet.
	Samples []File
}

// Untracked returns the .gitignore patterns for the secrets, and for the files that the nodes write.
func (s *Setup) Untracked() (patterns []string) {
	for _, name := range s.Secrets {
		patterns = append(patterns, "/"+name)
	}
	if len(s.Teams) > 0 {
		patterns = append(patterns, "/"+TeamFile)
	}
	return append(patterns, "/"+DataDir+"/", "/subak-data-*/", "/subak-proxy-*.pem", "/*.log")
}

// File is the name and the content of a generated file.
type File struct{ Name, Text string }

// Step is one instruction to the user: shell commands and their purpose.
type Step struct {
	Purpose  string   `json:"purpose"`
	Commands []string `json:"commands"`
}

// plan holds the parsed and validated answers.
type plan struct {
	answers  Answers
	job      Job
	proxy    externalProxy // zero if the node takes the requests itself
	auto     bool
	nodes    []node
	classes  []class
	teams    []string // only for the gateway job
	hasQuota bool     // a key has a daily or monthly amount
}

// New generates the setup of a cluster. If an answer is invalid, the error is an [*AnswerError].
func New(o Options) (*Setup, error) {
	p := &plan{answers: o.Answers.withHeaderNames(), auto: o.Auto}
	var err error
	if p.job, err = findJob(o.Answers.get(JobName)); err != nil {
		return nil, err
	}
	for _, q := range Questions() {
		if _, given := o.Answers[q.Name]; given && !o.Answers.Applies(q.Name) {
			return nil, p.withoutEffect(q.Name)
		}
	}
	if err := p.planProxy(); err != nil {
		return nil, err
	}
	if p.nodes, err = readNodes(o.Answers.get(Nodes)); err != nil {
		return nil, err
	}
	if err := readWeights(o.Answers.get(Weights), p.nodes); err != nil {
		return nil, err
	}
	if o.Answers.wants(Classes) {
		if p.classes, err = readClasses(o.Answers.get(Classes)); err != nil {
			return nil, err
		}
	}
	if p.auto && len(p.nodes) == 1 {
		return nil, &AnswerError{Nodes, "one node is too few for --auto, which needs a majority", "start with three, or leave out --auto"}
	}
	if err := p.checkUnits(); err != nil {
		return nil, err
	}
	if err := p.planGateway(); err != nil {
		return nil, err
	}
	if err := p.assignAddresses(o.Free); err != nil {
		return nil, err
	}
	// Validate the file with the first node's address filled in, because Parse does not read
	// environment variables.
	cfg, err := config.Parse(SharedFile, []byte(p.withAnyKey(p.sharedFile(quote(p.nodes[0].frontend.String())))))
	if err != nil {
		return nil, toAnswerError(err)
	}
	p.hasQuota = slices.ContainsFunc(cfg.KeyPolicy(), func(l policy.Limit) bool {
		return slices.ContainsFunc(l.Default.Amounts, func(a policy.Amount) bool { return a.Calendar != "" })
	})
	for _, n := range p.nodes { // with nodes: auto the names are not in the file, so check them separately
		if err := config.CheckNodeName(n.name); err != nil {
			return nil, &AnswerError{Nodes, quote(n.name) + " cannot be a node's name", "write NAME=HOST, with a name of letters, digits, dots and dashes"}
		}
	}
	return &Setup{p.files(), p.secrets(), p.steps(), p.nodes[0].name, p.teams, p.variables(), p.samples()}, nil
}

// withoutEffect returns the error for an answer to a question that does not apply.
func (p *plan) withoutEffect(question string) error {
	what := "has no effect in the job " + p.job.Name
	switch other, list := p.answers.needs(question), p.job.list.Name; {
	case question == Backend && p.answers.wants(Proxy):
		return &AnswerError{question, "has no effect, because " + p.answers.get(Proxy) + " forwards the requests", "leave it out"}
	case question == OutputTokens && p.job.gateway:
		return &AnswerError{question, "has no effect, because only anthropic limits output separately", "leave it out, or add --" + Provider + " anthropic"}
	case other != "":
		return &AnswerError{question, "has no effect without --" + other, "leave it out, or add --" + other}
	case list != "" && (question == Limit || question == Each):
		return &AnswerError{question, what, "leave it out, and write the limits into " + list}
	case question == Limit: // only per-key and api lack --limit, so the user probably meant --each
		return &AnswerError{question, "is for all keys together, and the job " + p.job.Name + " has no such limit", "write --" + Each + " for the limit of each key; for both limits, leave out --job"}
	}
	job := Jobs()[slices.IndexFunc(Jobs(), func(job Job) bool { return slices.Contains(job.Asks, question) })]
	return &AnswerError{question, what, "leave it out, or choose --job " + job.Name}
}

// toAnswerError attributes the first error in a generated file to the answer that caused it.
func toAnswerError(err error) error {
	faults, ok := errors.AsType[config.Faults](err)
	if !ok {
		return err
	}
	return &AnswerError{questionOf(faults[0].Field), faults[0].What, faults[0].Fix}
}

func (p *plan) samples() []File {
	if p.job.list.Name == "" {
		return nil
	}
	return []File{p.job.list}
}

func (p *plan) local() bool { return p.nodes[0].host == "" }

// severalLocalNodes reports whether several nodes run on this machine. Each then needs a file with
// its own addresses.
func (p *plan) severalLocalNodes() bool { return p.local() && len(p.nodes) > 1 }

func (p *plan) needsToken() bool { return !p.nodes[0].admin.Addr().IsLoopback() }

func (p *plan) usualAdmin() bool {
	return p.nodes[0].admin.String() == config.Default().Admin.Listen.Address
}

func (p *plan) secrets() []string {
	return slices.DeleteFunc([]string{KeyFile, TokenFile, ReadTokenFile, APITokenFile}, func(file string) bool {
		switch file {
		case TokenFile, ReadTokenFile:
			return !p.needsToken()
		case APITokenFile:
			return !p.needsAPIToken()
		}
		return false
	})
}

func (p *plan) needsAPIToken() bool {
	return p.job.limitAPI && !p.nodes[0].frontend.Addr().IsLoopback()
}

// schemaComment makes editors with a YAML language server check and complete the file.
const schemaComment = "# yaml-language-server: $schema=" + SchemaFile + "\n"

func (p *plan) files() []File {
	frontend := p.nodes[0].frontend.String()
	if !p.severalLocalNodes() {
		return []File{{SharedFile, p.withSchema(p.sharedFile(quote(frontend)))}}
	}
	files := []File{{SharedFile, p.withSchema(p.sharedFile(quote("${env:" + listenVariable + ":-" + frontend + "}")))}}
	for _, n := range p.nodes {
		files = append(files, File{n.name + ".yaml", fmt.Sprintf("node: {name: %s}\ncluster: {data_dir: %s/%[1]s}\ngossip: {listen: %[3]q}\naccess_log: {file: %[1]s-refused.log}\n%[4]s",
			n.name, DataDir, n.gossip, p.adminSection(n))})
	}
	return files
}

func (p *plan) adminSection(n node) string {
	if p.needsToken() {
		return fmt.Sprintf("admin: {listen: %q, token_file: %s, read_token_file: %s}\n", n.admin, TokenFile, ReadTokenFile)
	}
	return fmt.Sprintf("admin: {listen: %q}\n", n.admin)
}

// sharedFile returns the content of the configuration file that all nodes read.
func (p *plan) sharedFile(frontend string) string {
	var b strings.Builder
	first, name := p.nodes[0], scalar(p.answers.get(Cluster))
	var roster, seeds []string
	for _, n := range p.nodes {
		roster, seeds = append(roster, n.entry()), append(seeds, quote(n.seed()))
	}
	gossip := []string{"seeds: [" + strings.Join(seeds, ", ") + "]", "key_file: " + KeyFile}
	if !p.local() && first.gossip != config.Default().Gossip.Listen {
		gossip = slices.Insert(gossip, 0, fmt.Sprintf("listen: %q", first.gossip))
	}
	dataDir := machineDataDir
	if p.severalLocalNodes() {
		dataDir = DataDir
	}
	switch {
	case len(p.nodes) == 1:
		drain := ""
		if p.job.gateway {
			drain = ", " + gatewayDrain
		}
		fmt.Fprintf(&b, "cluster: {name: %s, single: true, data_dir: %s}\nnode: {name: %s%s}\n", name, dataDir, scalar(first.name), drain)
		fmt.Fprintf(&b, "gossip: {listen: %q, key_file: %s}\n", first.gossip, KeyFile)
	case p.job.gateway:
		fmt.Fprintf(&b, "cluster: {name: %s, data_dir: %s}\nnode: {%s}\ngossip: {%s}\n", name, dataDir, gatewayDrain, strings.Join(gossip, ", "))
	default:
		fmt.Fprintf(&b, "cluster: {name: %s, data_dir: %s}\ngossip:\n  %s\n", name, dataDir, strings.Join(gossip, "\n  "))
	}
	if !p.severalLocalNodes() && !p.usualAdmin() {
		b.WriteString(p.adminSection(first))
	}
	if p.auto {
		b.WriteString("nodes: auto\n")
	} else {
		fmt.Fprintf(&b, "nodes: [%s]\n", strings.Join(roster, ", "))
	}
	b.WriteString("access_log: {requests: refused}\n")
	return b.String() + p.fill(p.job.file, frontend) + "\n"
}

// values are the data for a job's templates: each answer as a YAML scalar, the first node's URL
// ("url"), and a shell-quoted sample of the API key header ("sample").
type values map[string]string

func (p *plan) fill(text, frontend string) string {
	v := values{}
	for _, q := range Questions() {
		v[q.Name] = scalar(p.answers.get(q.Name))
	}
	v[Backend], v[Listen] = scalar(backendURL(p.answers.get(Backend))), frontend
	v["thirdParty"] = ""
	// The origin of an edge serves many domains, so it needs the client's Host.
	if p.job.Name != "edge" && isThirdParty(backendURL(p.answers.get(Backend))) {
		v["thirdParty"] = "yes"
	}
	v["url"] = shellQuote("http://" + dial(p.nodes[0].frontend) + "/")
	v["sample"] = singleQuote(p.answers.get(KeyHeader) + ": test")
	v["apiURL"], v["apiToken"] = shellQuote("http://"+dial(p.nodes[0].frontend)+"/v1/limit"), ""
	if p.needsAPIToken() {
		v["apiToken"] = APITokenFile
	}
	v["callers"] = p.callers()
	v["defaultEach"] = ""
	if _, given := p.answers[Each]; !given {
		v["defaultEach"] = "yes"
	}
	v["behindProxy"] = p.proxy.name
	v["tenantSample"] = singleQuote(p.answers.get(Header) + ": acme")
	v["tenantKey"] = p.descriptorKey(Header)
	p.addClasses(v)
	v["trust"] = p.trustFields()
	p.addGateway(v)
	var b strings.Builder
	if err := template.Must(template.New("").Option("missingkey=error").Parse(text)).Execute(&b, v); err != nil {
		panic(fmt.Sprintf("scaffold: job %s: %v", p.job.Name, err))
	}
	return b.String()
}

func (p *plan) steps() []Step {
	find := ""
	if p.severalLocalNodes() {
		find = " -c " + p.nodes[0].name + ".yaml"
	} else if !p.usualAdmin() {
		find = " -c " + SharedFile
	}
	start := p.startSteps()
	for _, name := range p.variables() {
		start[0].Purpose = "Put the provider's key into the environment: export " + name + "=...\n" + start[0].Purpose
	}
	return append(start,
		Step{"Wait until it is ready", []string{"subak health --wait" + find}},
		Step{p.job.prepare + p.headerAdvice() + p.job.purpose + p.credentialAdvice(), strings.Split(p.fill(p.job.command, ""), "\n")},
		Step{"See what the cluster does", []string{"subak status" + find}})
}

func (p *plan) startSteps() []Step {
	const run = "subak run -c " + SharedFile
	secrets := p.secrets()
	if p.job.gateway {
		secrets = append(secrets, TeamFile)
	}
	for _, f := range p.samples() {
		secrets = append(secrets, f.Name)
	}
	files := append([]string{SharedFile}, secrets...)
	names := files[len(files)-1]
	if len(files) > 1 {
		names = strings.Join(files[:len(files)-1], ", ") + " and " + names
	}
	copyFiles := "Copy " + names + " into one directory (for systemd, /etc/subak) on"
	first := p.nodes[0]
	if len(p.nodes) == 1 {
		start := Step{"Start the node", []string{run + " >refused.log 2>subak.log &"}}
		if !p.local() {
			start.Purpose = copyFiles + " " + first.host + ", and start the node there"
		}
		return []Step{start}
	}
	firstStart, once := "", "They form a cluster once all of them run"
	if p.auto {
		firstStart, once = " --bootstrap --founder "+p.nodes[0].name, "--bootstrap and --founder are for the cluster's first start only"
	}
	if p.local() {
		start := Step{Purpose: "Start the nodes. " + once}
		for _, n := range p.nodes {
			start.Commands = append(start.Commands, fmt.Sprintf("%s=%s %s -c %s.yaml%s 2>%[4]s.log &", listenVariable, shellQuote(n.frontend.String()), run, n.name, p.weightFlag(n)+firstStart))
		}
		return []Step{start}
	}
	start := Step{Purpose: fmt.Sprintf("%s each machine, and open port %d (UDP and TCP) between them.\nStart each node there. %s", copyFiles, p.nodes[0].gossip.Port(), once)}
	for _, n := range p.nodes {
		// Without --gossip-advertise, a machine with several addresses may advertise the wrong one.
		start.Commands = append(start.Commands, fmt.Sprintf("%s --node %s --gossip-advertise %s%s >refused.log 2>subak.log &", run, n.name, shellQuote(n.seed()), p.weightFlag(n)+firstStart))
	}
	return []Step{start}
}

// weightFlag returns the flag that gives a node its weight if the file has no list of nodes.
func (p *plan) weightFlag(n node) string {
	if !p.auto || n.weight == 0 {
		return ""
	}
	return fmt.Sprintf(" --node-weight %d", n.weight)
}

func singleQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// shellQuote quotes text that contains an IPv6 address, whose brackets a shell would treat as a
// glob.
func shellQuote(text string) string {
	if strings.Contains(text, "[") {
		return "'" + text + "'"
	}
	return text
}
