//go:build kube

package kube

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

const (
	witnessValues = "--values=testdata/witnessed.yaml"
	deployment    = "--set=config.nodes=auto"
	lowLimit      = 15  // requests/s, as set in the witnessed values file
	allowance     = 300 // per month
	// longEnough is a wait that exceeds membership.remove_after, two lease terms and the initial
	// wait of a newly bootstrapped cluster.
	longEnough = 30 * time.Second
)

// witnessed installs the chart without membership settings, so that it uses a witness by default,
// and starts a flood of requests.
func witnessed(t *testing.T, namespace string, pods int, args ...string) (release, *traffic) {
	t.Helper()
	r := newRelease(t, namespace, "restricted")
	r.helm("install", append([]string{chart, witnessValues, "--disable-openapi-validation", "--wait", "--timeout=3m", fmt.Sprint("--set=replicas=", pods)}, args...)...)
	r.awaitShared(pods, pods, lowLimit)
	return r, flood(lowLimit, r)
}

func (r release) witnessPath() string {
	return core(r.namespace, "configmaps/subak-"+r.namespace+"-witness")
}

// awaitRecovery waits until lost pods are replaced and clients can use the entire limit again.
func (f *traffic) awaitRecovery(lost []*pod, pods int) {
	f.Helper()
	f.awaitReplaced(lost, pods)
	running := time.Now()
	f.awaitFullUse(running)
	f.awaitShared(pods, pods, f.limit)
}

// holds fails the test unless ok stays true for the duration span.
func (r release) holds(span time.Duration, what string, ok func() bool) {
	r.Helper()
	for began := time.Now(); time.Since(began) < span; time.Sleep(syncEvery) {
		if !ok() {
			r.Fatalf("after %v it is no longer so that %s", time.Since(began), what)
		}
	}
	r.Logf("for %v, %s", span, what)
}

func noneReady(pods []*pod) bool {
	return !slices.ContainsFunc(pods, func(p *pod) bool { return p.probe("readinessProbe") })
}

func TestADeploymentRecoversFromTheCrashOfTwoPodsAndOfAll(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "crashes", 3, deployment)
	for _, count := range []int{2, 3} {
		lost := r.nodes()[:count]
		r.crash(lost...)
		load.awaitRecovery(lost, 3)
	}
	load.verify()
}

func TestAPairRecoversFromTheCrashOfAPodAndOfBothContainers(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "pair", 2, deployment, "--no-hooks")
	lost := r.nodes()[:1]
	r.crash(lost...)
	load.awaitRecovery(lost, 2)

	pods := r.nodes()
	for _, p := range pods {
		p.process.Load().Kill()
	}
	for _, p := range pods {
		p.startContainer()
	}
	load.awaitRecovery(nil, 2)
	load.verify()
}

func TestAStatefulSetRecoversFromTheLossOfAllVolumesAndOfTwo(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "volumes", 3, "--no-hooks")
	for _, count := range []int{3, 2} {
		lost := r.nodes()[:count]
		r.loseVolumes(lost...)
		load.awaitRecovery(lost, 3)
	}
	load.verify()
}

// spend sends each node one request that is charged to the monthly allowance, and adds the admitted
// requests to *spent. It stops sending when *spent reaches the maximum given by most.
func (r release) spend(spent *int, most int) bool {
	for _, p := range r.nodes() {
		if *spent < most {
			if code, _ := p.get("http://127.0.0.1:8081/", ""); code == http.StatusOK {
				*spent++
			}
		}
	}
	return *spent >= most
}

func TestAChangeAndACountSurviveAnUpgradeAndAScaleToZero(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "zero", 3, deployment, "--no-hooks", "--set=config.membership.wait_for_successor=1s")
	spent := 0
	r.await("a third of the allowance is spent", func() bool { return r.spend(&spent, allowance/3) })

	// The configuration file keeps the old limit, so new pods can get the new limit only from the
	// witness.
	const lowered = 12
	change := fmt.Sprintf("budgets: [{name: origin, limit: %d/s, burst: 1s}, {name: trial, limit: 1000/s, allowances: [%d/month]}]", lowered, allowance)
	first := r.nodes()[0]
	first.project(first.root+"/var/lib/subak", map[string]string{"change.yaml": change}, 0o644)
	apply := first.start("apply", "--wait", "-f", "/var/lib/subak/change.yaml")
	<-apply.Done()
	if _, err := apply.Ended(); err != nil {
		t.Fatal(apply.Failure())
	}
	r.awaitShared(3, 3, lowered)
	load.verify()

	old := r.nodes()
	r.upgrade("--set=replicas=0")
	r.await("no pod is left", func() bool { return len(r.nodes()) == 0 })
	r.upgrade("--no-hooks", "--set=replicas=3")
	load = flood(lowered, r)
	load.awaitRecovery(old, 3)
	load.verify()

	r.await("99 % of the allowance is spent", func() bool { return r.spend(&spent, allowance*99/100) })
	r.holds(5*time.Second, "the allowance is not exceeded", func() bool { return !r.spend(&spent, allowance+1) })
	t.Logf("%d of %d were spent", spent, allowance)
}

func TestPodsThatAreCutOffFromEachOtherStartNoSecondCluster(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "partition", 3, deployment, "--no-hooks")
	pods := r.nodes()
	part := func(block bool) {
		machine.network.cut(pods[:1], block)
		machine.network.cut(pods[1:2], block)
	}
	part(true)
	r.await("each pod is alone, and stops", func() bool { return noneReady(pods) })
	r.holds(longEnough, "none is ready", func() bool { return noneReady(pods) })
	part(false)
	load.awaitRecovery(nil, 3)
	load.verify()
}

// Kubernetes replaces the pods of an unreachable machine, although the old pods may still be
// running.
func TestReplacementsWaitForPodsThatAreStillTerminating(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "terminating", 3, deployment, "--no-hooks")
	away := r.nodes()[:2]
	machine.network.cut(away, true)
	for _, p := range away {
		p.unreachable.Store(true)
		r.call("DELETE", p.path(), "")
	}
	r.await("their replacements run", func() bool { return len(r.nodes()) == 5 })
	near := slices.DeleteFunc(r.nodes(), func(p *pod) bool { return slices.Contains(away, p) })
	r.await("the others name the pods that they wait for", func() bool {
		return noneReady(near) && slices.ContainsFunc(near, func(p *pod) bool {
			s, _ := p.nodeStatus()
			return strings.Contains(s.Reason, away[0].name) && strings.Contains(s.Reason, away[1].name)
		})
	})
	r.holds(longEnough, "they are not ready", func() bool { return noneReady(near) })
	for _, p := range near {
		s, _ := p.nodeStatus()
		t.Log(s.Reason)
	}
	if use := load.use(time.Now().Add(-10*time.Second), 10*time.Second); use < 0.6 {
		t.Errorf("the two that are cut off use %.0f %% of the limit; a second cluster could go unnoticed", 100*use)
	}

	for _, p := range away {
		p.process.Load().Kill()
		p.unreachable.Store(false)
	}
	load.awaitRecovery(away, 3)
	load.verify()
}

// This test is not parallel, because it pauses the API server that all tests share.
func TestARunningClusterDoesNotNoticeThatTheAPIServerIsDown(t *testing.T) {
	r, load := witnessed(t, "api-down", 3, deployment, "--no-hooks")
	pods, record := r.nodes(), get(r.witnessPath()).text("binaryData.record")
	check(apiServer.Pause())
	defer apiServer.Resume()
	const span = 20 * time.Second // longer than remove_after plus two terms, and than an API call's timeout
	began, spent := time.Now(), 0
	r.holds(span, "all pods are ready", func() bool {
		r.spend(&spent, allowance) // gives the nodes a count to save
		return !slices.ContainsFunc(pods, func(p *pod) bool { return !p.probe("readinessProbe") })
	})
	const settled = 2 * time.Second // excludes the initial burst
	if use := load.use(began.Add(settled), span-settled); use < 0.95 || spent < allowance/2 {
		t.Errorf("%.0f %% of the limit was in use, and %d of the allowance spent", 100*use, spent)
	}
	check(apiServer.Resume())
	r.await("the record is saved again", func() bool { return get(r.witnessPath()).text("binaryData.record") != record })
	load.verify()
}

func TestTheRoleLacksNothingAndHasNothingSpare(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "rights", "restricted")
	r.install("gateway", "--no-hooks", "--set=rbac.create=false,replicas=2")
	var role object
	manifest := r.helm("template", chart, example("gateway"), "--set=config.membership.without_majority=witness", "--show-only=templates/witness.yaml")
	for text := range strings.SplitSeq(manifest, "\n---\n") {
		switch o := parse(text); o.text("kind") {
		case "Role":
			role = o
		case "RoleBinding":
			r.create(text, "")
		}
	}
	type right struct{ verb, resource, rule string }
	var rights []right
	for _, rule := range role.list("rules") {
		for _, resource := range rule.list("resources") {
			if (resource.String() != "pods") != (len(rule.list("resourceNames")) == 1) {
				t.Errorf("%v is not for one object", rule)
			}
			if resource.String() == "secrets" {
				continue // pods run without this permission; see the snapshot tests
			}
			for _, verb := range rule.list("verbs") {
				rights = append(rights, right{verb.String(), resource.String(),
					fmt.Sprintf(`{"apiGroups": [""], "resources": [%q], "resourceNames": %q, "verbs": [%q]}`, resource, rule.list("resourceNames"), verb)})
			}
		}
	}
	const roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/rights/roles"
	r.call("POST", roles, "metadata: {name: subak}")
	grant := func(rights []right) {
		var rules []string
		for _, x := range rights {
			rules = append(rules, x.rule)
		}
		r.call("PATCH", roles+"/subak", `{"rules": [`+strings.Join(rules, ",")+`]}`)
	}
	// The patch permission is withheld last. Otherwise a pod could read the witness under one Role
	// and update it under the next.
	slices.SortFunc(rights, func(a, b right) int { return strings.Compare(a.verb, b.verb) })
	for i, x := range rights {
		grant(slices.Delete(slices.Clone(rights), i, i+1))
		want := "allows " + x.verb + " on " + x.resource
		r.await("a pod asks for a Role that "+want, func() bool {
			return slices.ContainsFunc(r.nodes(), func(p *pod) bool {
				s, _ := p.nodeStatus()
				return strings.Contains(s.Reason, want)
			})
		})
		r.awaitNodes(2, "none is ready", func(_ *pod, s api.Status) bool { return !s.Ready })
	}
	grant(rights)
	r.awaitShared(2, 2, 30)
}

func TestAnUpgradeBringsBackADeletedWitnessAndAnUninstallRemovesIt(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "deleted", 1, deployment, "--no-hooks")
	load.verify()
	r.call("DELETE", r.witnessPath(), "")
	r.upgrade("--no-hooks")
	spent := 0
	r.await("the record is saved again", func() bool {
		r.spend(&spent, allowance) // gives the nodes a count to save
		return get(r.witnessPath()).has("binaryData.record")
	})
	r.helm("uninstall")
	if get(r.witnessPath()).has("kind") {
		t.Error("the witness has outlived its release")
	}
}

func TestRegroupNeedsNoRightsAndNoAnnotation(t *testing.T) {
	t.Parallel()
	r, load := witnessed(t, "regroup", 2, deployment, "--no-hooks", "--set=config.membership.without_majority=regroup")
	load.verify()
	if roles := get("/apis/rbac.authorization.k8s.io/v1/namespaces/" + r.namespace + "/roles").list("items"); len(roles) != 0 {
		t.Errorf("the release has a Role: %v", roles)
	}
}
