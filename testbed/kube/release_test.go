//go:build kube

package kube

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/subak-io/subak/internal/model/api"
)

const (
	chart      = "../../docker/chart/subak"
	gossipKey  = "dGhlIGdvc3NpcCBrZXkgb2YgdGhlIGNoYXJ0IHRlc3Q="
	adminToken = "the-token-of-the-chart-test"
)

func example(name string) string { return "--values=" + chart + "/examples/" + name + ".yaml" }

func helm(args ...string) (string, error) {
	out, err := exec.Command("helm", args...).CombinedOutput()
	return string(out), err
}

// release is a Helm release named subak, in its own namespace.
type release struct {
	*testing.T
	namespace string
}

// newRelease creates the namespace, with the given Pod Security level, and the Secret.
func newRelease(t *testing.T, namespace, level string) release {
	r := release{t, namespace}
	r.call("POST", "/api/v1/namespaces", fmt.Sprintf(
		"metadata: {name: %s, labels: {pod-security.kubernetes.io/enforce: %s, pod-security.kubernetes.io/warn: %[2]s}}", namespace, level))
	r.call("POST", core(namespace, "secrets"), fmt.Sprintf("metadata: {name: subak}\nstringData: {gossip-keys: %s, admin-token: %s, read-token: a-token-that-only-reads}", gossipKey, adminToken))
	r.await("the namespace is set up", func() bool {
		return get(core(namespace, "serviceaccounts/default")).has("kind") && get(core(namespace, "configmaps/kube-root-ca.crt")).has("kind")
	})
	t.Cleanup(func() {
		for _, p := range machine.podsIn(namespace) {
			if t.Failed() {
				_, exit := p.process.Load().Ended()
				s, _ := p.nodeStatus()
				t.Logf("%s/%s at %s, exit %v, %s:\n%s", namespace, p.name, p.host.V4, exit, s.Reason, p.process.Load().Last(20))
			}
			p.unreachable.Store(true) // otherwise the kubelet would probe the pod until the last test ends
			p.process.Load().Kill()
		}
		machine.prompt.Delete(namespace)
	})
	return r
}

func (r release) call(method, path, body string) {
	r.Helper()
	if _, err := call(method, path, body); err != nil {
		r.Fatal(err)
	}
}

func (r release) helm(verb string, args ...string) string {
	r.Helper()
	out, err := helm(append([]string{verb, "--namespace=" + r.namespace, "subak"}, args...)...)
	// Helm sometimes logs that it has cancelled a watch of its own, which says nothing about the chart.
	if err != nil || strings.Contains(strings.ReplaceAll(out, "Warning: watch ended with error", ""), "Warning") {
		r.Fatalf("helm %s %v: %v\n%s", verb, args, err, out)
	}
	return out
}

// install installs the chart with an example values file, a limit of 30/s and short timings.
func (r release) install(name string, args ...string) {
	r.Helper()
	r.helm("install", append([]string{chart, example(name), "--disable-openapi-validation", // create validates strictly
		"--set=config.budgets[0].limit=30/s,config.gossip.term=1s,config.gossip.tick=100ms,shutdownDelaySeconds=0"}, args...)...)
}

func (r release) upgrade(args ...string) {
	r.Helper()
	r.helm("upgrade", append([]string{chart, "--reuse-values", "--disable-openapi-validation"}, args...)...)
}

func withLimit(perSecond int) string {
	return fmt.Sprintf("--set=config.budgets[0].name=origin,config.budgets[0].limit=%d/s", perSecond)
}

func parse(text string) (o object) {
	check(yaml.Unmarshal([]byte(text), &o.value))
	return o
}

// create sends each document of a manifest to the API server, with strict validation of field
// names.
func (r release) create(manifest, query string) {
	r.Helper()
	for text := range strings.SplitSeq(manifest, "\n---\n") {
		o := parse(text)
		if !o.has("kind") {
			continue
		}
		group := strings.Replace("/apis/"+o.text("apiVersion"), "/apis/v1", "/api/v1", 1)
		plural := strings.Replace(strings.ToLower(o.text("kind"))+"s", "policys", "policies", 1)
		r.call("POST", group+"/namespaces/"+r.namespace+"/"+plural+"?fieldValidation=Strict"+query, text)
	}
}

func (r release) await(what string, ok func() bool) {
	r.Helper()
	began := time.Now()
	for !ok() {
		if time.Since(began) > patience {
			r.Fatalf("%s: waited in vain until %s", r.namespace, what)
		}
		time.Sleep(syncEvery)
	}
	r.Logf("%s %s: %s", time.Now().Format("04:05.0"), r.namespace, what)
}

// nodes returns the running pods of the StatefulSet or Deployment, sorted by name.
func (r release) nodes() []*pod {
	nodes := slices.DeleteFunc(machine.podsIn(r.namespace), func(p *pod) bool {
		ended, _ := p.process.Load().Ended()
		return ended || p.spec.text("restartPolicy") != "Always"
	})
	slices.SortFunc(nodes, func(a, b *pod) int { return strings.Compare(a.name, b.name) })
	return nodes
}

// awaitNodes waits until exactly count nodes run and all satisfy ok.
func (r release) awaitNodes(count int, what string, ok func(*pod, api.Status) bool) {
	r.Helper()
	r.await(what, func() bool {
		nodes := r.nodes()
		return len(nodes) == count && !slices.ContainsFunc(nodes, func(p *pod) bool {
			s, answers := p.nodeStatus()
			return !answers || !ok(p, s)
		})
	})
}

func (p *pod) nodeStatus() (s api.Status, answers bool) {
	code, body := p.get("http://127.0.0.1:7947/v1/status", adminToken)
	return s, code == http.StatusOK && json.Unmarshal([]byte(body), &s) == nil
}

// awaitShared waits until the given number of pods are ready, have a membership roster of the given
// size, and together hold the entire limit.
func (r release) awaitShared(pods, roster int, limit float64) {
	r.Helper()
	r.awaitNodes(pods, fmt.Sprintf("%d nodes share %v/s", roster, limit), func(_ *pod, s api.Status) bool {
		b, sum := s.Budgets, 0.0
		if !s.Ready || !s.Epoch.Active || len(b[0].Cells) != roster {
			return false
		}
		for _, c := range b[0].Cells {
			if c.Live {
				sum += c.Ceiling
			}
		}
		return math.Abs(sum-limit) < 0.01
	})
	r.await("Kubernetes sees them ready", func() bool { return len(endpoints(r.namespace, "subak-admin")) == pods })
}

func (r release) awaitReplaced(old []*pod, count int) {
	r.Helper()
	r.awaitNodes(count, "the pods are replaced", func(p *pod, _ api.Status) bool { return !slices.Contains(old, p) })
}

// awaitUnstarted waits for pods that cannot form a cluster by themselves, because a listed node is absent.
func (r release) awaitUnstarted(count int) {
	r.Helper()
	r.awaitNodes(count, "the pods are live, not ready, and ask for the annotation", func(p *pod, s api.Status) bool {
		return strings.Contains(s.Reason, "subak.io/bootstrap=true") && p.probe("livenessProbe") && !p.probe("readinessProbe")
	})
}

func (r release) annotate() {
	r.Helper()
	for _, p := range r.nodes() {
		r.call("PATCH", p.path(), `{"metadata": {"annotations": {"subak.io/bootstrap": "true"}}}`)
	}
}

// crash kills the nodes simultaneously. Their replacement pods get different addresses.
func (r release) crash(nodes ...*pod) {
	r.Helper()
	for _, p := range nodes {
		p.process.Load().Kill()
	}
	for _, p := range nodes {
		r.call("DELETE", p.path(), "")
	}
}

// loseVolumes kills pods of the StatefulSet together with their volumes.
func (r release) loseVolumes(nodes ...*pod) {
	r.Helper()
	for _, p := range nodes {
		p.process.Load().Kill()
	}
	for _, p := range nodes {
		claim := core(r.namespace, "persistentvolumeclaims/state-"+p.name)
		r.call("DELETE", claim, "")
		r.call("PATCH", claim, `{"metadata": {"finalizers": null}}`)
		r.call("DELETE", p.path(), "")
	}
}
