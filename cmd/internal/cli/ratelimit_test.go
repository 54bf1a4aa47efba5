package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// replicaProcess is subak running under the name ratelimit, configured only by environment
// variables.
type replicaProcess struct {
	*process
	http, debug string
}

// replicaLauncher returns a function that starts the i-th of n replicas. Every replica gets the
// first three as its peers. Variables in more override the defaults.
func replicaLauncher(t *testing.T, n int, more ...string) func(i int) replicaProcess {
	root, key := t.TempDir(), rig.NewKey()
	files := &process{t: t, dir: root}
	const limits = "{domain: shop, descriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: 1000000}}]}"
	files.must(os.Mkdir(filepath.Join(root, "config"), 0o700))
	files.must(os.WriteFile(filepath.Join(root, "config", "shop.yaml"), []byte(limits), 0o600))
	free, err := rig.FreePorts("127.0.0.1", 3*n)
	files.must(err)
	port := func(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }
	return func(i int) replicaProcess {
		r := replicaProcess{&process{t: t, dir: t.TempDir(), cmd: exec.Command(os.Args[0])}, free[n+i], free[2*n+i]}
		log, err := os.Create(filepath.Join(r.dir, "log"))
		r.must(err)
		defer log.Close()
		r.cmd.Args, r.cmd.Stderr = []string{"/bin/ratelimit", "--unknown=1"}, log
		r.cmd.Env = []string{
			envMain + "=1", "RUNTIME_ROOT=" + root, "USE_STATSD=false", "REDIS_AUTH=hush",
			"HOST=127.0.0.1", "PORT=" + port(r.http), "DEBUG_HOST=127.0.0.1", "DEBUG_PORT=" + port(r.debug), "GRPC_HOST=127.0.0.1", "GRPC_PORT=0",
			"SUBAK_PEERS=" + strings.Join(free[:3], ","), "SUBAK_GOSSIP_LISTEN=" + free[i], "SUBAK_ADMIN_LISTEN=127.0.0.1:0", "SUBAK_GOSSIP_KEYS=" + key,
		}
		r.cmd.Env = append(r.cmd.Env, more...)
		r.must(r.cmd.Start())
		t.Cleanup(func() { _ = r.cmd.Process.Kill(); _ = r.cmd.Wait() })
		return r
	}
}

// page returns a function that gets a URL, or posts to it if there is a body.
func (r replicaProcess) page(url, body string) func() string {
	return func() string {
		method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[body == ""]
		request, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+url, strings.NewReader(body))
		r.must(err)
		request.Close = true
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body)
		return answer.Status + "\n" + string(text)
	}
}

func (r replicaProcess) hit(cost string) func() string {
	return r.page(r.http+"/json", `{"domain": "shop", "descriptors": [{"entries": [{"key": "user", "value": "ada"}], "hitsAddend": `+cost+`}]}`)
}

func TestReplicasStartFromTheEnvironmentAndKeepOneCountThroughADeploy(t *testing.T) {
	t.Parallel()
	launch := replicaLauncher(t, 6)
	all := []replicaProcess{launch(0), launch(1), launch(2)}
	for _, r := range all {
		r.await(r.page(r.http+"/healthcheck", ""), `^200`)
		r.await(r.page(r.debug+"/metrics", ""), `budget_key_live_members 3\n.*budget_replicas_apart 0\n`)
	}
	const spent = `"limitRemaining": ?9\d{5}\b`
	spender := all[0]
	for _, r := range all[1:] { // these replicas send a cost of 0, so any count that they report comes from the first replica
		r.await(func() string { spender.hit("1")(); return r.hit("0")() }, spent)
	}
	spender.await(spender.page(spender.debug+"/rlconfig", ""), `shop\.user: unit=YEAR`)
	spender.await(spender.page(spender.debug+"/stats", ""), `shop\.user\.total_hits: [1-9]`)
	if page := spender.page(spender.debug+"/metrics", "")(); strings.Count(page, "\nratelimit_service_rate_limit_total_hits{") != 1 {
		t.Errorf("one limit must have one series of hits:\n%s", page)
	}
	// Simulate a rolling deployment. No more hits are added, so if the replicas lost the count,
	// later hits could not hide the loss.
	next := []replicaProcess{launch(3), launch(4), launch(5)}
	for _, r := range next {
		r.await(r.page(r.http+"/healthcheck", ""), `^200`)
		r.await(r.hit("0"), spent)
	}
	for i, old := range all {
		running := slices.Concat(all[i:], next)
		for _, r := range running {
			r.await(r.page(r.debug+"/metrics", ""), fmt.Sprintf(`budget_key_live_members %d\n`, len(running)))
		}
		old.must(old.cmd.Process.Signal(syscall.SIGTERM))
		old.must(old.cmd.Wait())
	}
	for _, r := range next {
		r.await(r.hit("0"), spent)
	}
	if log := spender.log(); strings.Count(log, "REDIS_AUTH") != 1 || strings.Contains(log, "hush") {
		t.Errorf("the log must name REDIS_AUTH once, without its value:\n%s", log)
	}
}

func TestAReplicaReadsConfigYAMLAndAnswersWithTheMetadataOfItsQuotas(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	const limits = "{domain: shop, descriptors: [{key: user, quota_mode: true, metadata: {pool: gold}, rate_limit: {unit: year, requests_per_unit: 1000000}}]}"
	if err := os.WriteFile(filepath.Join(root, "config.yaml"), []byte(limits), 0o600); err != nil {
		t.Fatal(err)
	}
	r := replicaLauncher(t, 1, "SUBAK_PEERS=none", "RUNTIME_ROOT="+root, "RESPONSE_DYNAMIC_METADATA=true")(0)
	r.await(r.page(r.http+"/healthcheck", ""), `^200`)
	r.await(r.hit("1"), `"dynamicMetadata":.*"metadata": ?\{"pool": ?"gold"`)
}

func TestTheStatusOfAReplicaWithoutPeersHasAnAlarmAndItsDomain(t *testing.T) {
	t.Parallel()
	r := replicaLauncher(t, 1, "SUBAK_PEERS=", "LOG_LEVEL=info")(0)
	r.admin = r.await(r.log, `admin=(\S+) `)[1]
	r.await(r.status, `ALARM +the replicas may count apart(?s:.*)SUBAK_PEERS(?s:.*)\ndomains +1 loaded: shop\n`)
	r.await(r.metrics, `budget_node_alarm{kind="apart"} 1`)
}

func TestAReplicaReportsADescriptorWithAnotherKey(t *testing.T) {
	t.Parallel()
	r := replicaLauncher(t, 1, "SUBAK_PEERS=", "LOG_LEVEL=debug")(0)
	r.await(r.hit("1"), `^200`)
	r.await(r.page(r.http+"/json", `{"domain": "shop", "descriptors": [{"entries": [{"key": "shopper_id", "value": "ada"}]}]}`), `^200`)
	r.await(r.log, `matches no rule.* domain=shop keys=shopper_id`)
	r.await(r.page(r.debug+"/metrics", ""), `budget_envoy_unknown_total\{[^}]*what="descriptor"[^}]*\} 1\n`)
}

func TestTheStatusNamesAFewDomainsAndCountsAll(t *testing.T) {
	var d *api.Domains
	for _, tc := range []struct{ names, want string }{
		{"", "none is loaded for ratelimit"},
		{"a b c", "3 loaded: a, b, c"},
		{"d e f g", "7 loaded: a, b, c, d, e and 2 more"},
		{"h", "8 loaded: a, b, c, d, e and 3 more"},
	} {
		if d = d.With(strings.Fields(tc.names)); domainWords(d) != tc.want {
			t.Errorf("got %q, want %q", domainWords(d), tc.want)
		}
	}
}
