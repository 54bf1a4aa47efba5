package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
)

const jobFile = "cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 1/s}]\n"

func listenerWith(fields string) string {
	return `listeners: [{name: l, listen: "127.0.0.1:8080", backends: [{url: "http://origin"}], default: {budget: b}, ` + fields + "}]"
}

func envoyWith(fields string) string {
	return `envoy: [{name: e, listen: "127.0.0.1:8081", ` + fields + "}]"
}

// runCheckJob runs the chart's first Job on jobFile with more sections.
func runCheckJob(t *testing.T, job chartJob, sections string, env ...string) result {
	t.Helper()
	description, err := json.Marshal(job)
	if err != nil {
		t.Fatal(err)
	}
	return subak(t, append(env, "SUBAK_NODE=a", envChartJob+"="+string(description)), "chart-hook", "check", file(t, jobFile+sections))
}

// volumeWith returns a directory like the kubelet's, with files that no field can use.
func volumeWith(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range append(names, "..data") {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("\xff"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestTheCheckJobNamesAMissingFileUnlessThePodsMayHaveIt(t *testing.T) {
	const pair = "tls: {cert_file: PATH, key_file: PATH}"
	for name, sections := range map[string]string{
		"gossip keys":        "gossip: {key_file: PATH}",
		"admin token":        "admin: {token_file: PATH}",
		"keys token":         "admin: {token_file: " + file(t, "0123456789abcdef") + ", keys_token_file: PATH}",
		"limit API token":    `limit_api: {listen: "127.0.0.1:7900", token_file: PATH}`,
		"limit API TLS":      `limit_api: {listen: "127.0.0.1:7900", ` + pair + "}",
		"listener TLS":       listenerWith(pair),
		"certificate folder": listenerWith("tls: {dir: PATH}"),
		"refusal page":       listenerWith("refusal_page: PATH"),
		"teams":              listenerWith("auth: {key_file: PATH}"),
		"reference":          listenerWith(`add_headers: {X-A: "${file:PATH}"}`),
		"envoy TLS":          envoyWith("default: {budget: b}, " + pair),
		"rate limit folder":  envoyWith("ratelimit: {dir: PATH}"),
		"xDS authorities":    envoyWith(`ratelimit: {xds: {address: "xds:1", tls: true, ca_file: PATH}}`),
		"keys":               "key_limits: [{name: k, per: {header: X-Key}, limit: 1/s, keys_file: PATH}]",
		"prices":             "prices: {file: PATH}",
		"access log":         "access_log: {requests: all, file: PATH/access.log}",
	} {
		t.Run(name, func(t *testing.T) {
			empty, filled := volumeWith(t), volumeWith(t, "other")
			for _, c := range []struct {
				dir    string
				supply supply
				passes bool
			}{
				{empty, "complete", false},
				{empty, supplyOptional, true},
				{filled, supplyOptional, false},
				{filled, supplyIncomplete, true},
			} {
				path := filepath.Join(c.dir, "missing")
				job := chartJob{Mounts: map[string]supply{"/": supplyIncomplete, c.dir: c.supply}}
				got := runCheckJob(t, job, strings.ReplaceAll(sections, "PATH", path))
				if (got.code == 0) != c.passes || !c.passes && !strings.Contains(got.err, path) {
					t.Errorf("%+v: got %+v", c, got)
				}
			}
		})
	}
}

func TestTheCheckJobRejectsAnUnusableFileInAnIncompleteVolume(t *testing.T) {
	dir := volumeWith(t, "page")
	got := runCheckJob(t, chartJob{Mounts: map[string]supply{dir: supplyIncomplete}}, listenerWith("refusal_page: "+filepath.Join(dir, "page")))
	if got.code == 0 || !strings.Contains(got.err, "is not UTF-8") {
		t.Errorf("got %+v", got)
	}
}

func TestTheCheckJobHasThePodsVariables(t *testing.T) {
	job := chartJob{OptionalVariables: []string{"LATER", "SUBAK_NODE_WEIGHT"}}
	for _, c := range []struct{ name, sections, env, want string }{
		{"a setting is wrong", "", "SUBAK_LOG_LEVEL=loud", "SUBAK_LOG_LEVEL"},
		{"a setting comes later", "", "SUBAK_NODE_WEIGHT=", ""},
		{"a value comes later", `log: {level: "${env:LATER}"}`, "", ""},
		{"a value has come, and is wrong", `log: {level: "${env:LATER}"}`, "LATER=loud", "log.level"},
		{"a value never comes", `log: {level: "${env:NEVER}"}`, "", "NEVER"},
		{"another field is wrong", `log: {level: "${env:LATER}", format: fancy}`, "", "log.format"},
	} {
		if got := runCheckJob(t, job, c.sections, c.env); (got.code == 0) != (c.want == "") || !strings.Contains(got.err, c.want) {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestTheCheckJobNamesNewTextsThatHelmMayHaveChanged(t *testing.T) {
	job := chartJob{InstalledFile: file(t, jobFile+listenerWith("add_headers: {X-Old: 2}"))}
	for fields, want := range map[string]string{
		"add_headers: {X-A: false}":                          "add_headers.X-A: needs a text, but is the boolean false",
		"add_headers: {X-A: 1.1}":                            "the number 1.1",
		"add_headers: {X-A: -1.2e+23}":                       "the number -1.2e+23",
		"add_headers: {X-A: 2}":                              "X-A",
		"add_headers: {X-Old: 3}":                            "X-Old",
		`rules: [{match: {query: {"false": a}}, budget: b}]`: "match.query.false: has the name false",
		"trusted_peers: [127.0.0.0/8], rules: [{match: {without_header: [true]}, budget: b}]": "without_header[0]",
		"add_headers: {X-Old: 2}":                               "",
		`add_headers: {X-A: "false", X-B: "1.10", X-C: 1.2.3}`:  "",
		"refusal_page: true, add_headers: {X-A: 1e, X-B: 1e5e}": "",
	} {
		if got := runCheckJob(t, job, listenerWith(fields)); (got.code == 0) != (want == "") || !strings.Contains(got.err, want) {
			t.Errorf("%s: got %+v", fields, got)
		}
	}
}

func TestAJobThatTheChartDoesNotDescribeIsRefused(t *testing.T) {
	if got := subak(t, nil, "chart-hook", "check", file(t, jobFile)); got.code != exitUsage || !strings.Contains(got.err, fixChart) {
		t.Errorf("got %+v", got)
	}
}

func TestAShrinkJobWithoutAResponseStopsOnlyAnUnsafeScalingOfServingPods(t *testing.T) {
	three := []string{"10.0.0.0", "10.0.0.1", "10.0.0.2"}
	for name, c := range map[string]unansweredCase{
		"a scale-down":                     {pods: three, ready: three, want: "cannot remove 1 node"},
		"the surplus pod is not ready":     {pods: three, ready: three[:1], want: "1 pod is ready"},
		"a remaining pod has no address":   {pods: three[1:], ready: three[1:], want: "cannot remove 1 node"},
		"a mesh's proxy denies the Job":    {pods: three, ready: three, status: http.StatusForbidden, want: "service mesh"},
		"the Secret comes later":           {pods: three, ready: three, noToken: true, want: "separate upgrades"},
		"the token is wrong":               {pods: three[:2], ready: three[:2], status: http.StatusUnauthorized, want: "older admin-token"},
		"DNS is blocked too":               {dns: &net.DNSError{IsTimeout: true}, want: "the cluster's DNS"},
		"pods without TLS are doubled":     {pods: three[:1], ready: three[:1], status: http.StatusOK, hasToken: true, want: "majority of the new roster"},
		"pods without TLS stay":            {pods: three[:2], ready: three[:2], status: http.StatusOK, hasToken: true},
		"a first sync":                     {},
		"no scale-down":                    {pods: three[:2], ready: three[:2]},
		"no pod is ready":                  {pods: three},
		"a mesh's proxy has no ready pods": {pods: three, status: http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

// unansweredCase is an upgrade to the pods n0 and n1. Pod nI has the address 10.0.0.I.
type unansweredCase struct {
	pods, ready []string
	status      int // of the response to the Job, or 0 for none
	dns         error
	noToken     bool
	hasToken    bool   // so that the Job uses TLS
	want        string // in the error or its fix, or "" if the Job succeeds
}

func (c unansweredCase) lookup(_ context.Context, host string) ([]string, error) {
	records := map[string][]string{"peers": c.pods, "ready": c.ready}
	for _, address := range c.pods {
		records["n"+strings.TrimPrefix(address, "10.0.0.")+".peers"] = []string{address}
	}
	if len(records[host]) == 0 {
		return nil, cmp.Or[error](c.dns, &net.DNSError{IsNotFound: true})
	}
	return slices.Clone(records[host]), nil
}

func (c unansweredCase) run(t *testing.T) {
	network := memnet.New(1)
	if c.status != 0 {
		listener, err := network.Listen("127.0.0.1:9000")
		if err != nil {
			t.Fatal(err)
		}
		proxy := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(c.status) })}}
		proxy.Start()
		defer proxy.Close()
	}
	hook := (&program{out: t.Output(), err: t.Output(), dial: network.Dial}).newChangeRunner()
	hook.address, hook.timeout, hook.sendsToken = "127.0.0.1:9000", time.Second, true
	job := &chartJob{PeersService: "peers", ReadyService: "ready", lookup: c.lookup}
	if c.hasToken {
		hook.tokenFile = file(t, "0123456789abcdef\n")
	}
	if c.noToken {
		secret := volumeWith(t)
		hook.env, job.Mounts = []string{config.EnvTokenFile + "=" + filepath.Join(secret, "admin-token")}, map[string]supply{secret: supplyOptional}
	}
	got := ""
	if err := hook.shrinkRoster(t.Context(), job, []config.Node{{Name: "n0"}, {Name: "n1"}}); err != nil {
		got = err.Error()
		if f, ok := errors.AsType[*failure](err); ok {
			got += "; " + f.fix
		}
	}
	if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
		t.Errorf("got %q, want %q", got, c.want)
	}
}
