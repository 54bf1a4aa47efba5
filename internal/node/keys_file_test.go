package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/api"
)

func siteLimit(keysFile string) string {
	return fmt.Sprintf("key_limits: [{name: site, per: {host: true}, limit: 2/hour, keys_file: %q}]\n", keysFile)
}

func writeDomains(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "domains.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// admitsHost reports whether the node's listener admits a check for the host.
func (l *testNode) admitsHost(host string) bool {
	l.t.Helper()
	r, _ := http.NewRequest(http.MethodGet, l.url("/v1/check"), nil)
	r.Host, r.Close = host, true
	res, err := httpClient(l.t).Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	res.Body.Close()
	return res.StatusCode/100 == 2
}

// showHost returns the name, the limit and the source that subak key show reports.
func (l *testNode) showHost(r api.KeyRequest) string {
	r.Name = "site"
	k, err := l.client().ShowKey(l.t.Context(), r)
	if err != nil {
		return err.Error()
	}
	return k.Address + " " + k.Limit + " " + k.Source
}

func TestAFileOfDomainsAppliesAtEveryFrontendAndToOperators(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const lines = "Domain;Limit\r\nBÜCHER.example;3/hour\r\n*.shop.example;3/hour\r\nbilled.example;9/month\r\n"
		path := writeDomains(t, lines)
		a := beginText(t, setup{name: "a"}, singleWith("", siteLimit(path)+
			"listeners: [{name: web, listen: '127.0.0.1:0'}]\nenvoy: [{name: e, listen: '127.0.0.1:0'}]\nlimit_api: {listen: '127.0.0.1:0'}\n"))
		awaitKeyLimit(t, "2/hour", a)
		os.WriteFile(path, []byte(lines+"bad.example;7\r\n"), 0o600)
		eventually(t, "the alarm names the bad line", func() bool { return strings.Contains(a.alarmText(api.AlarmKeysFile), "line 5") })
		conn := dialGRPC(t, a.node.frontends.Addrs()[1], insecure.NewCredentials())
		frontends := []func(host string) bool{
			a.admitsHost,
			func(host string) bool {
				res, err := rlsv3.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &rlsv3.RateLimitRequest{
					Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "host", Value: host}}}},
				})
				return err == nil && res.OverallCode == rlsv3.RateLimitResponse_OK
			},
			func(host string) bool {
				return a.callAPI("limit", fmt.Sprintf(`{"name":"site","key":%q}`, host)).Allowed
			},
		}
		// The frontends take turns, and the hosts of each row share one count.
		for want, hosts := range map[string][]string{
			"+++---": {"XN--bcher-kva.example.:80", "xn--bcher-kva.example:443", "Bücher.example."},
			"+++-":   {"a.shop.example", "b.c.shop.example", "D.shop.example", "e.shop.example"},
			"++---":  {"invented1.test", "invented2.test", "invented3.test", "shop.example", "bad.example"},
			"++++":   {"billed.example"},
		} {
			for i := range want {
				if host := hosts[i%len(hosts)]; frontends[i%3](host) != (want[i] == '+') {
					t.Errorf("request %d of %s, for %s, got the other decision", i+1, want, host)
				}
			}
		}
		refused, _ := a.client().RefusedKeys(t.Context(), "site", 10)
		if text := fmt.Sprint(refused); !strings.Contains(text, "*.shop.example") || !strings.Contains(text, "(unlisted)") || strings.Contains(text, "invented") {
			t.Errorf("the refused keys: %s", text)
		}
		usage, err := a.client().KeyUsage(t.Context(), api.KeyUsageRequest{Name: "site", Keys: []string{"BILLED.example", "a.shop.example"}}, nil)
		if err != nil || usage.Keys[0].AtLeast != 4 || usage.Keys[1].Used != nil || !strings.Contains(usage.Keys[1].Note, "*.shop.example") {
			t.Errorf("the usage: %+v, %v", usage, err)
		}

		set, err := a.client().ChangeKey(t.Context(), api.KeySet, api.KeyRequest{Name: "site", Key: "A.shop.example", Limit: []string{"5/min"}, Keep: true})
		if err != nil || set.Key.Limit != "5/min and 3/hour" || !a.admitsHost("a.shop.example") || a.admitsHost("b.shop.example") {
			t.Errorf("an override does not give only its host a count: %+v, %v", set, err)
		}
		wildcard, _ := a.client().ShowKey(t.Context(), api.KeyRequest{Name: "site", Key: "*.shop.example"})
		for want, r := range map[string]api.KeyRequest{
			"*.shop.example 3/hour keys_file":        {Fingerprint: wildcard.Fingerprint},
			"xn--bcher-kva.example 3/hour keys_file": {Key: "bücher.example"},
			"(unlisted) 2/hour default":              {Key: "other.test"},
		} {
			if got := a.showHost(r); got != want {
				t.Errorf("%+v shows %q, want %q", r, got, want)
			}
		}
		if skipped, _ := metric(t, a, "budget_key_file_entries", "site", "skipped"); skipped != 1 {
			t.Errorf("the metric has %v skipped lines", skipped)
		}

		a.expectRefused(t, api.ChangeRequest{File: strings.Replace(siteLimit(path), "site", "new", 1)}, http.StatusBadRequest, "key limit new would be without its keys_file")
		a.expectRefused(t, api.ChangeRequest{File: "key_limits: [{name: site, per: {client: true}, limit: 1/s}]"}, http.StatusBadRequest, "another per or unit")
		change := a.change(api.ChangeRequest{File: strings.Replace(siteLimit("other.csv"), "2/hour", "4/hour", 1)})
		mustLog(t, strings.Join(change.Warnings, "\n"), "keys_file is each node's own setting", path)
		awaitKeyLimit(t, "4/hour", a)
		mustLog(t, a.showHost(api.KeyRequest{Key: "b.shop.example"}), "*.shop.example 3/hour keys_file")
	})
}

func TestNodesFollowTheirFilesOfKeysAndCompareThem(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		text := func(s setup, path string) string {
			return strings.Replace(s.onlyKeyLimits("1/s"), keyLimitFile("1/s"), siteLimit(path), 1)
		}
		fileA, fileB := writeDomains(t, "a.example,5/min\nb.example,6/min\n"), writeDomains(t, "B.example;7/min\r\nA.example;5/min\r\n")
		sa := setup{name: "a"} // c never runs
		missing, _ := config.Parse("a", []byte(text(sa, fileA+".missing")))
		if err := Run(t.Context(), missing, Options{Log: slog.New(slog.DiscardHandler)}); err == nil || !strings.Contains(err.Error(), "keys_file of key limit site") {
			t.Fatalf("a node without its file: %v", err)
		}
		a := beginText(t, sa, text(sa, fileA))
		sb := setup{name: "b", seed: a.node.gossip.Addr()}
		b := beginText(t, sb, text(sb, fileB))
		for _, l := range []*testNode{a, b} {
			l.node.digests.mu.Lock()
			l.node.digests.comparison.grace = 0
			l.node.digests.mu.Unlock()
		}
		differ := func(what string, want bool) {
			t.Helper()
			eventually(t, what, func() bool {
				const words = "keys_file of key limit site differs"
				return strings.Contains(a.alarmText(api.AlarmFilesDiffer), words) == want && strings.Contains(b.alarmText(api.AlarmFilesDiffer), words) == want
			})
		}
		differ("another amount raises the alarm", true)
		os.WriteFile(fileA, []byte("a.example,5/min\nb.example,7/min\n"), 0o600)
		differ("an edit to the same meaning ends it", false)
		if e := a.node.Keys().Limits().Entries[0]; e.Configured(e.Hash([]byte("b.example")), "").String() != "7/min" {
			t.Error("the edit is not in force")
		}
		mustLog(t, b.reload(text(sb, fileB+".missing")), "nothing is changed", "no such file")
		b.reload(text(sb, ""))
		eventually(t, "a node reports that it lacks the file", func() bool { return b.alarmText(api.AlarmFilesDiffer) != "" })
		mustLog(t, b.reload(text(sb, fileB)), "keys_file is in force")
	})
}

func TestAPeerThatSendsNoDigestLacksTheFileOfKeys(t *testing.T) {
	var c fileComparison
	own := []frontend.FileDigest{{Listener: keysFilePrefix + "site", Digest: 1}, {Listener: keysFilePrefix + "without"}}
	if problems := c.compare(time.Now(), own, []string{"b"}); len(problems) != 1 || !strings.Contains(problems[0].String(), "site differs from that at b") {
		t.Errorf("the problems: %q", problems)
	}
}

func TestAnOverrideGivesATokenBucketAFractionalRate(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		limit := strings.Replace(siteLimit(writeDomains(t, "a.example,10/s,900/hour\nb.example,2.5/s\n")), "2/hour", "5/s, burst: 10", 1)
		a := beginText(t, setup{name: "a"}, singleWith("", limit+"listeners: [{name: web, listen: '127.0.0.1:0'}]\n"))
		awaitKeyLimit(t, "5/s", a)
		admitted := 0
		for range 200 {
			if a.admitsHost("b.example") {
				admitted++
			}
			time.Sleep(100 * time.Millisecond)
		}
		if admitted != 5+49 { // half of the default's burst, and 19.9 s at 2.5/s
			t.Errorf("the file's 2.5/s admitted %d requests", admitted)
		}
		for _, step := range []struct {
			set  string
			keep bool
			want string
		}{
			{"2.5/s", true, "5/2s and 900/hour []"},
			{"3/s", true, "3/s and 5/2s and 900/hour []"},
			{"0.5/min", true, "only the amount with the shortest period is a token bucket"},
			{"0.5/s", false, "1/2s [900/hour]"},
		} {
			set, err := a.client().ChangeKey(t.Context(), api.KeySet, api.KeyRequest{Name: "site", Key: "a.example", Limit: []string{step.set}, Keep: step.keep})
			if got := fmt.Sprint(set.Key.Limit, " ", set.Dropped, err); !strings.Contains(got, step.want) {
				t.Errorf("%+v: got %s", step, got)
			}
		}
	})
}
