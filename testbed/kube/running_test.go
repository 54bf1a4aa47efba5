//go:build kube

package kube

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// started installs a release of three pods, which form a cluster without manual bootstrap.
func started(t *testing.T, namespace, name string, args ...string) release {
	t.Helper()
	t.Parallel()
	r := newRelease(t, namespace, "restricted")
	r.install(name, args...)
	r.awaitShared(3, 3, 30)
	return r
}

func TestGatewaysFollowTheirConfigMapAndSurviveALostVolume(t *testing.T) {
	r := started(t, "gateway", "gateway")
	first := r.nodes()
	r.await("the Service has three endpoints", func() bool { return len(endpoints(r.namespace, "subak")) == 3 })
	r.await("subak status works by kubectl exec", func() bool {
		status := first[0].start("status")
		<-status.Done()
		_, err := status.Ended()
		return err == nil
	})
	// From another pod, the admin token needs TLS, which the Jobs use.
	for token, want := range map[string]int{"": http.StatusUnauthorized, adminToken: http.StatusForbidden} {
		got := 0
		r.await("the admin port answers another pod", func() bool {
			got, _ = first[0].get(fmt.Sprintf("http://%s:7947/metrics", first[1].host.V4), token)
			return got != 0
		})
		if got != want {
			t.Errorf("the admin port answers %d to token %q, want %d", got, token, want)
		}
	}

	load := flood(45, r)
	machine.prompt.Store(r.namespace, true)
	r.upgrade("--no-hooks", withLimit(45), "--set=config.log.level=warn")
	r.awaitShared(3, 3, 45)
	if !slices.Equal(first, r.nodes()) {
		t.Error("a new limit restarted pods")
	}

	r.loseVolumes(first[0])
	r.awaitReplaced(first[:1], 3)
	r.awaitShared(3, 3, 45)
	load.verify()

	for values, want := range map[string]string{
		"config.cluster.name=other": `the volumes belong to cluster "subak.gateway"`,
		"replicas=6":                "scale to at most 5 replicas first",
	} {
		if out, _ := helm("upgrade", "subak", chart, "--namespace="+r.namespace, "--reuse-values", "--disable-openapi-validation", "--set="+values); !strings.Contains(out, want) {
			t.Errorf("%s was not refused:\n%s", values, out)
		}
	}
	r.helm("uninstall")
	r.await("the pods are gone", func() bool { return len(r.nodes()) == 0 })
	if claims := get(core(r.namespace, "persistentvolumeclaims")).list("items"); len(claims) != 3 {
		t.Errorf("%d volumes are left after helm uninstall, want all 3", len(claims))
	}
}

func TestScalingUpAndRollingBackChangeTheRoster(t *testing.T) {
	r := started(t, "scale", "gateway", "--no-hooks")
	first, load := r.nodes(), flood(30, r)
	r.upgrade("--set=replicas=5")
	r.awaitShared(5, 5, 30)
	r.helm("rollback", "1")
	r.awaitShared(3, 3, 30)
	load.verify()
	if !slices.Equal(first, r.nodes()) {
		t.Error("scaling restarted pods")
	}
}

func TestALimitThatChangesDuringARollingRestartComesIntoForce(t *testing.T) {
	r := started(t, "roll", "gateway", "--no-hooks")
	r.await("the disruption budget allows one eviction", func() bool {
		return get("/apis/policy/v1/namespaces/roll/poddisruptionbudgets/subak").number("status.disruptionsAllowed") == 1
	})
	first, load := r.nodes(), flood(30, r)
	r.upgrade(withLimit(24), "--set=config.log.format=json")
	r.awaitReplaced(first, 3)
	r.awaitShared(3, 3, 24)
	load.verify()
}

func TestSidecarsWithoutAWitnessThatAllLostTheirStateFormANewCluster(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "sidecar", "restricted")
	r.install("sidecar", "--no-hooks", "--set=persistence.enabled=false,config.membership.without_majority=refuse,config.listeners[0].wait=0s")
	r.awaitShared(3, 3, 30)
	if get(core(r.namespace, "services/subak")).has("kind") {
		t.Error("a listener on loopback got a Service")
	}
	first := r.nodes()
	r.crash(first...)
	r.awaitReplaced(first, 3)
	r.awaitShared(3, 3, 30)
	flood(30, r).verify()
}

func TestPoPsJoinThroughTheirPublicAddresses(t *testing.T) {
	t.Parallel()
	seeds := fmt.Sprintf("--set=config.gossip.seeds={ams.example.com:%d,fra.example.com:%d}", publicPort("ams"), publicPort("fra"))
	install := func(name, level, values string) release {
		r := newRelease(t, name, level)
		r.install("pop", "--no-hooks", seeds, fmt.Sprintf("--set=pop.name=%s,pop.port=%d,%s", name, publicPort(name), values))
		return r
	}
	all := []release{install("ams", "restricted", "pop.expose=LoadBalancer"), install("fra", "restricted", "pop.expose=NodePort,pop.advertise=")}
	for _, r := range all { // they need the annotation only because the third PoP is absent
		r.awaitUnstarted(1)
	}
	all[0].await("the load balancer forwards to a pod that is not ready", func() bool { return len(endpoints("ams", "subak-gossip")) == 1 })
	all[0].annotate()
	all[1].awaitNodes(1, "it joins before it is annotated", func(_ *pod, s api.Status) bool { return !s.Provisional })
	all[1].annotate()
	all = append(all, install("sin", "privileged", "pop.expose=HostPort,pop.advertise="))
	all[2].awaitShared(1, 3, 30)
	// The emulated NAT has fixed port mappings, so check that they match the ports that Kubernetes
	// would forward.
	for i, ports := range []struct {
		list            []object
		outside, inside string
	}{
		{get(core("ams", "services/subak-gossip")).list("spec.ports"), "port", "targetPort"},
		{get(core("fra", "services/subak-gossip")).list("spec.ports"), "nodePort", "targetPort"},
		{all[2].nodes()[0].container.list("ports"), "hostPort", "containerPort"},
	} {
		for _, protocol := range []string{"TCP", "UDP"} {
			if !slices.ContainsFunc(ports.list, func(p object) bool {
				return p.text("protocol") == protocol && p.number(ports.outside) == publicPort(pops[i]) && p.number(ports.inside) == 7946
			}) {
				t.Errorf("%s does not forward %s: %v", pops[i], protocol, ports.list)
			}
		}
	}
	for _, r := range all {
		r.awaitShared(1, 3, 30)
	}
	flood(30, all...).verify()
}

func TestThePlainManifestsRunAndSurviveTheLossOfAllPods(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "subak", "restricted")
	r.create(string(must(os.ReadFile(manifests+"pop.yaml"))), "&dryRun=All")
	r.create(string(must(os.ReadFile(manifests+"gateway.yaml"))), "")
	r.awaitShared(3, 3, 300)

	// Argo CD runs the hooks from the output of helm template, which renders the chart without
	// access to the cluster.
	for job := range strings.SplitSeq(r.helm("template", chart, example("gateway"), "--set=replicas=6"), "\n---\n") {
		if strings.Contains(job, "helm.sh/hook: pre-upgrade") {
			r.create(job, "")
		}
	}
	r.await("the Job refuses to double the roster", func() bool {
		return slices.ContainsFunc(machine.podsIn(r.namespace), func(p *pod) bool { return strings.Contains(p.process.Load().Last(1), "scale to at most") })
	})

	r.crash(r.nodes()...)
	r.awaitShared(3, 3, 300)
}

func TestAFailureInTheClusterEndsWithAdvice(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, secret, values string
		want                 string // expected in the last output line of helm or, if one ran, of a pod
		installs             bool
	}{
		{name: "no-secret", values: "secretName=other", want: "run kubectl -n no-secret create secret generic other"},
		{name: "no-key", secret: `"gossip-keys": null`, want: "has no entry gossip-keys: add it"},
		{name: "bad-key", secret: `"gossip-keys": "c2hvcnQ="`, want: "correct the release's Secret"},
		{name: "bad-limit", values: "config.budgets[0].limit=fast", want: "correct config in the chart's values"},
		{name: "foreign-volume", values: "persistence.storageClass=nfs,hooks.enabled=false,replicas=2", want: "storage that supports fsGroup", installs: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRelease(t, tc.name, "restricted")
			r.call("PATCH", core(tc.name, "secrets/subak"), `{"data": {`+tc.secret+`}}`)
			out, err := helm("install", "subak", chart, "--namespace="+tc.name, "--disable-openapi-validation", example("gateway"), "--set="+tc.values)
			if tc.installs != (err == nil) {
				t.Fatalf("helm install: %v\n%s", err, out)
			}
			if tc.installs || len(machine.podsIn(tc.name)) > 0 {
				r.await("the pods exit", func() bool { return len(machine.podsIn(tc.name)) > 0 && len(r.nodes()) == 0 })
				out = machine.podsIn(tc.name)[0].process.Load().Last(5)
			}
			t.Log(out)
			if lines := strings.Split(strings.TrimSpace(out), "\n"); !strings.Contains(lines[len(lines)-1], tc.want) {
				t.Errorf("the last line does not say %q", tc.want)
			}
		})
	}
}
