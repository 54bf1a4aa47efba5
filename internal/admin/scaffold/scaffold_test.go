package scaffold

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/config"
)

func allFree(netip.AddrPort) bool { return true }

// loadAll writes a setup's files, and loads the configuration as each of its "subak run" commands
// would.
func loadAll(t *testing.T, o Options) (nodes []*config.Config) {
	t.Helper()
	t.Chdir(t.TempDir())
	start, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range start.Secrets {
		start.Files = append(start.Files, File{name, strconv.Itoa(i) + strings.Repeat("A", 42) + "=\n"})
	}
	start.Files = append(start.Files, File{TeamFile, "search a-key-that-is-long-enough\n"})
	for _, f := range slices.Concat(start.Files, start.Samples) {
		if err := os.WriteFile(f.Name, []byte(f.Text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, command := range start.Steps[0].Commands {
		env, args, _ := strings.Cut(strings.ReplaceAll(command, "'", ""), "subak run")
		for _, name := range start.Variables {
			env += " " + name + "=the-providers-key"
		}
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		config.AddFlags(flags)
		files := flags.StringArrayP("config", "c", nil, "")
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(*files, strings.Fields(env), flags)
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, start.Files[0].Text)
		}
		if secrets, err := cfg.Secrets(); err != nil || len(secrets.Keys) != 1 {
			t.Errorf("%s: %d keys, %v", command, len(secrets.Keys), err)
		}
		nodes = append(nodes, cfg)
	}
	return nodes
}

func TestEveryJobLoadsByItsCommandsWithAKeyAndNoWarning(t *testing.T) {
	for _, job := range Jobs() {
		for nodes, count := range map[string]int{"1": 1, "3": 3, "10.0.0.1": 1, "ams=10.0.0.1, fra.example, 10.0.0.3": 3, "fd00::1,fd00::2": 2} {
			for _, auto := range slices.Compact([]bool{false, count > 1}) {
				all := loadAll(t, Options{Answers{JobName: job.Name, Nodes: nodes}, auto, allFree})
				if len(all) != count {
					t.Fatalf("%s on %s: %d nodes", job.Name, nodes, len(all))
				}
				for _, w := range all[count-1].Warnings() {
					// The warning that clients can choose their tenant is expected, because only
					// the user can decide whom to trust.
					if !strings.Contains(w, "choose its tenant") {
						t.Errorf("%s on %s, auto %v: %s", job.Name, nodes, auto, w)
					}
				}
			}
		}
	}
}

func TestNodesOfOneMachineAvoidEachOtherTheServiceAndPortsInUse(t *testing.T) {
	used := []uint16{8080, 8082, 7947} // ports in use; the user's service is not running yet, so its port is not among them
	free := func(a netip.AddrPort) bool { return !slices.Contains(used[1:], a.Port()) }
	taken := slices.Clone(used)
	for _, cfg := range loadAll(t, Options{Answers{Nodes: "9", Backend: "localhost:8080"}, false, free}) {
		for _, a := range []netip.AddrPort{cfg.Listeners[0].Listen, cfg.Gossip.Listen, netip.MustParseAddrPort(cfg.Admin.Listen.Address)} {
			if slices.Contains(taken, a.Port()) || !a.Addr().IsLoopback() {
				t.Errorf("%s listens on %v", cfg.Node.Name, a)
			}
			taken = append(taken, a.Port())
		}
	}
}

func TestAnAdminAddressThatOthersReachGetsAToken(t *testing.T) {
	for _, nodes := range []string{"1", "2", "a.example,b.example"} {
		for _, cfg := range loadAll(t, Options{Answers{Nodes: nodes, Admin: "0.0.0.0:7000"}, false, allFree}) {
			if cfg.Admin.TokenFile != TokenFile || cfg.Admin.ReadTokenFile != ReadTokenFile {
				t.Errorf("%s: %+v", nodes, cfg.Admin)
			}
		}
	}
}

func TestTheJobsForEachClientAndKeyCountOverAllNodes(t *testing.T) {
	for job, want := range map[string]string{"per-client": "client", "per-key": "header X-Api-Key"} {
		limits := loadAll(t, Options{Answers{JobName: job, Nodes: "3", Each: "100 per minute"}, false, allFree})[0].KeyPolicy()
		if l := limits[0]; l.DescribeKey() != want || l.Default.String() != "100/min" || l.IsBucket() {
			t.Errorf("%s: got %+v", job, limits)
		}
	}
}

func TestAnswersStayText(t *testing.T) {
	cfg := loadAll(t, Options{Answers{Cluster: "007", Nodes: "no=a.example,null=b.example", Limit: "600 per minute", Backend: "3000"}, false, allFree})[1]
	if cfg.Cluster.Name != "007" || cfg.Node.Name != "null" || cfg.Listeners[0].Backends[0].URL != "http://127.0.0.1:3000" {
		t.Errorf("got %+v", cfg)
	}
}

func TestAWrongAnswerIsNamedByItsQuestion(t *testing.T) {
	for question, answers := range map[string][]Answers{
		JobName: {{JobName: "ngnix"}},
		Proxy:   {{Proxy: "ngnix"}, {Proxy: ""}, {JobName: "nginx", Proxy: "caddy"}, {JobName: "api", Proxy: "nginx"}, {JobName: gatewayJob, Proxy: "nginx"}, {JobName: "edge", Proxy: "envoy"}},
		Nodes: {
			{Nodes: "0"}, {Nodes: "10"}, {Nodes: ""}, {Nodes: ","}, {Nodes: "auto"}, {Nodes: "a,a"}, {Nodes: "x=a,x=b"}, {Nodes: "10.0.0.1:7946"},
			{Nodes: "10.0.0.300,b"}, {Nodes: "localhost,b"}, {Nodes: "a b=c$(d)"}, {Nodes: "$x=a,b"},
		},
		Limit:        {{Limit: "100"}, {Limit: ""}, {Limit: "1,000/s"}, {Limit: "1/s}\nx: {"}, {JobName: "per-key", Limit: "5/s"}},
		KeyHeader:    {{JobName: "per-key", KeyHeader: "API key"}, {JobName: "per-key", KeyHeader: ""}, {KeyHeader: "X-Key"}},
		Each:         {{JobName: "per-client", Each: "many"}, {JobName: "fair", Each: "5/s"}, {Each: "many"}, {JobName: "per-key", Each: "5 tokens/s"}},
		Header:       {{JobName: "fair", Header: "X Tenant"}, {JobName: "fair", Proxy: "envoy", Header: "X Tenant"}},
		Backend:      {{Backend: "ftp://x"}, {JobName: gatewayJob, Provider: "azure"}, {Backend: ""}, {JobName: "nginx", Backend: "x:1"}},
		Listen:       {{Listen: "here"}, {Listen: "0"}, {Listen: "9000"}, {Proxy: "traefik", Listen: "8084"}, {JobName: gatewayJob, Listen: "0.0.0.0:8000"}},
		Provider:     {{JobName: gatewayJob, Provider: "opneai"}, {Provider: "openai"}},
		Tokens:       {{JobName: gatewayJob, Tokens: "many"}, {JobName: gatewayJob, Tokens: "200k"}},
		OutputTokens: {{JobName: gatewayJob, OutputTokens: "9k/min"}, {JobName: gatewayJob, Provider: "anthropic", OutputTokens: "many"}, {OutputTokens: "9k/min"}},
		Teams:        {{JobName: gatewayJob, Teams: ""}, {JobName: gatewayJob, Teams: "a:b"}, {JobName: gatewayJob, Teams: "#a"}},
		Weights:      {{Nodes: "3", Weights: "1,2"}, {Nodes: "2", Weights: "1,0"}, {Nodes: "2", Weights: "n3=2"}, {Nodes: "2", Weights: "n1=2,1"}, {Nodes: "2", Weights: "1,99999999999"}},
		Classes:      {{Classes: "paid"}, {Classes: ""}, {Classes: "a,a"}, {Classes: "a=60,b"}, {Classes: "a=60,b=60"}, {Classes: "a=x,b=y"}, {Classes: "a},b"}, {JobName: "api", Classes: "a,b"}},
		ClassHeader:  {{ClassHeader: "X-Plan"}, {Classes: "a,b", ClassHeader: "X Plan"}, {Proxy: "envoy", Classes: "a,b", ClassHeader: "X Plan"}},
		Cluster:      {{Cluster: "my shop"}},
		Admin:        {{Listen: "8000", Admin: "8000"}},
	} {
		for _, a := range answers {
			_, err := New(Options{a, false, allFree})
			if m, ok := errors.AsType[*AnswerError](err); !ok || m.Question != question || m.Fix == "" {
				t.Errorf("%v: got %v, want a mistake of %s", a, err, question)
			}
		}
	}
}

func TestTheStepsWriteTheLuaModuleThatTheSnippetLoads(t *testing.T) {
	for _, proxy := range snippet.Proxies() {
		start, err := New(Options{Answers: Answers{JobName: proxy}, Free: allFree})
		if err != nil {
			t.Fatal(err)
		}
		var all string
		for _, step := range start.Steps {
			all += strings.Join(step.Commands, "\n") + "\n"
		}
		module := "subak-" + proxy + ".lua"
		if has := strings.Contains(all, "--lua > "+module) && strings.Contains(all, "--module "+module); has != (snippet.Module(proxy) != "") {
			t.Errorf("%s: the steps are\n%s", proxy, all)
		}
	}
}

func TestTheStepsOfAClusterNameItsSecretFiles(t *testing.T) {
	const nodes = "10.0.0.1,10.0.0.2,10.0.0.3"
	purposes := func(a Answers) string {
		start, err := New(Options{Answers: a, Free: allFree})
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(start.Steps)
	}
	if got := purposes(Answers{JobName: "nginx", Nodes: nodes}); !strings.Contains(got, "subak-proxy-*.pem") || !strings.Contains(got, "each proxy's machine") {
		t.Errorf("a cluster: %s", got)
	}
	if got := purposes(Answers{JobName: "nginx"}); strings.Contains(got, ".pem") {
		t.Errorf("a single node: %s", got)
	}
	if got := purposes(Answers{JobName: "gateway", Nodes: nodes}); !strings.Contains(got, "Copy subak.yaml, gossip.keys and teams.txt into") {
		t.Errorf("a gateway: %s", got)
	}
}

func TestAGatewayHasAtMostFifteenLinesAndTheDefaultsOfAProvider(t *testing.T) {
	for _, a := range []Answers{
		{}, {Admin: "7000"}, {Listen: "127.0.0.1:8000"}, {Nodes: "3", Provider: "Anthropic", Tokens: "1M per minute"}, {Provider: "azure", Backend: "shop.openai.azure.com"},
		{Nodes: "a.example,b.example", Admin: "0.0.0.0:7000", Gossip: "7001", Provider: "gemini"},
	} {
		a[JobName] = gatewayJob
		cfg := loadAll(t, Options{a, false, allFree})[0]
		text, err := os.ReadFile(SharedFile)
		if lines := strings.Count(string(text), "\n"); err != nil || lines > 15 {
			t.Errorf("%v: %d lines, %v", a, lines, err)
		}
		l := cfg.Listeners[0]
		if cfg.Node.Drain < l.ResponseTimeout || !l.RewriteHost || l.ResponseTimeout != 10*time.Minute || !strings.HasPrefix(l.Backends[0].URL, "https://") || cfg.Cluster.DataDir == "" || cfg.Budgets[1].Limit.Unit != " tokens/s" {
			t.Errorf("%v:\n%s", a, text)
		}
	}
}

func TestAGatewayHasTheLimitsOfItsProvider(t *testing.T) {
	for want, a := range map[string]Answers{
		"llm-tokens 200k tokens/min":                                           {},
		"llm-input-tokens 1M tokens/min":                                       {Provider: "gemini", Tokens: "1M/min"},
		"llm-input-tokens 450k tokens/min, llm-output-tokens 90000 tokens/min": {Provider: "anthropic", Tokens: "450k/min"},
		"llm-input-tokens 30k tokens/min, llm-output-tokens 8k tokens/min":     {Provider: "anthropic", Tokens: "30k/min", OutputTokens: "8k/min"},
	} {
		a[JobName] = gatewayJob
		cfg := loadAll(t, Options{a, false, allFree})[0]
		var got []string
		for i, c := range cfg.Listeners[0].Charges {
			if b := cfg.Budgets[i+1]; b.Name == c.Budget {
				got = append(got, fmt.Sprint(c.Measure, " ", b.Limit))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%v: got %q, want %q", a, got, want)
		}
	}
}

func TestOnlyAGatewayIsToldWhichProviderLimitsOutput(t *testing.T) {
	for _, c := range []struct {
		answers Answers
		want    bool
	}{{Answers{JobName: gatewayJob, OutputTokens: "9k/min"}, true}, {Answers{OutputTokens: "9k/min"}, false}, {Answers{JobName: gatewayJob, Header: "X-Team"}, false}} {
		if _, err := New(Options{c.answers, false, allFree}); err == nil || strings.Contains(err.Error(), "only anthropic") != c.want {
			t.Errorf("%v: got %v", c.answers, err)
		}
	}
}

func TestTheDefaultLimitForEachClientAdmitsAWholePageAtOnce(t *testing.T) {
	if l := loadAll(t, Options{Answers{JobName: "per-client"}, false, allFree})[0].KeyPolicy()[0]; l.Burst < 100 {
		t.Errorf("got %+v", l)
	}
}

func TestEveryJobLogsItsRefusals(t *testing.T) {
	for _, job := range Jobs() {
		if cfg := loadAll(t, Options{Answers{JobName: job.Name}, false, allFree})[0]; cfg.AccessLog.Requests != "refused" {
			t.Errorf("%s: access_log.requests is %s", job.Name, cfg.AccessLog.Requests)
		}
	}
}

func TestTheUsualFileOfEveryJobNamesItsSchema(t *testing.T) {
	for _, job := range Jobs() {
		start, err := New(Options{Answers: Answers{JobName: job.Name}, Free: allFree})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(start.Files, func(f File) bool { return f.Name == SharedFile && strings.HasPrefix(f.Text, schemaComment) }) {
			t.Errorf("%s: no comment for editors", job.Name)
		}
	}
}

func TestFivePoPsWithTwoClassesAndAMonthlyQuota(t *testing.T) {
	answers := Answers{
		Nodes: "ams=10.0.0.1,fra=10.0.0.2,iad=10.0.0.3,gru=10.0.0.4,sin=10.0.0.5", Weights: "ams=6",
		Limit: "50/s", Classes: "paid=70%,free=30%", Each: "100k/month",
	}
	cfg := loadAll(t, Options{answers, false, allFree})[0]
	spec, l := cfg.Specs()[0], cfg.Listeners[0]
	if !slices.Equal(spec.Weights, []int64{6, 1, 1, 1, 1}) || spec.Classes[0].Reservation != 35e6 || cfg.Budgets[0].Takeover != 0 {
		t.Errorf("the budget: %+v", spec)
	}
	if l.Rules[0].Class != "paid" || l.Default.Class != "free" || cfg.KeyPolicy()[0].Default.String() != "100000/month" {
		t.Errorf("rules %+v, default %v, key limit %v", l.Rules, l.Default, cfg.KeyPolicy()[0].Default)
	}
	if w := cfg.Warnings(); len(w) > 0 {
		t.Errorf("warnings: %q", w)
	}

	file, _ := filepath.Abs(SharedFile)
	t.Chdir("/")
	for variable, want := range map[string]string{"HOME=/": filepath.Join(filepath.Dir(file), DataDir), "STATE_DIRECTORY=/var/lib/subak": "/var/lib/subak"} {
		cfg, err := config.Load([]string{file}, []string{"SUBAK_NODE=ams", variable}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.Secrets(); err != nil || cfg.Cluster.DataDir != want {
			t.Errorf("from another directory, with %s: data in %s, %v", variable, cfg.Cluster.DataDir, err)
		}
	}

	if got := loadAll(t, Options{answers, true, allFree})[0].Node.Weight; got != 6 {
		t.Errorf("with --auto, the weight is %d", got)
	}
	if one := loadAll(t, Options{Answers{Classes: "a,b,c", Each: "5/month"}, false, allFree})[0]; one.Cluster.DataDir == "" {
		t.Error("a single node keeps a monthly quota without a disk")
	}
}
