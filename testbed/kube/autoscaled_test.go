//go:build kube

package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

const slower = "--set=config.gossip.term=2s,config.gossip.tick=200ms"

// annotateFounder bootstraps a Deployment that has no witness, by annotating all pods with the name
// of the founding pod.
func (r release) annotateFounder() {
	r.Helper()
	r.awaitNodes(3, "the pods ask for a founder", func(_ *pod, s api.Status) bool { return strings.Contains(s.Reason, "subak.io/bootstrap=NAME") })
	for _, p := range r.nodes() {
		r.call("PATCH", p.path(), fmt.Sprintf(`{"metadata": {"annotations": {"subak.io/bootstrap": %q}}}`, r.nodes()[0].name))
	}
	r.awaitShared(3, 3, 30)
}

// There is no metrics server, so the test scales the Deployment by changing the autoscaler's
// minimum and maximum.
func TestAnAutoscalerAddsAndRemovesNodes(t *testing.T) {
	r := started(t, "autoscaled", "autoscaled", "--no-hooks", slower)
	load := flood(30, r)
	for _, pods := range []int{7, 3} {
		r.call("PATCH", "/apis/autoscaling/v2/namespaces/autoscaled/horizontalpodautoscalers/subak",
			fmt.Sprintf(`{"spec": {"minReplicas": %d, "maxReplicas": %[1]d}}`, pods))
		r.awaitShared(pods, pods, 30)
	}
	crashed := r.nodes()[:1]
	r.crash(crashed...)
	r.awaitReplaced(crashed, 3)
	r.awaitShared(3, 3, 30)
	load.verify()
}

func TestADeploymentOutlivesAllItsPods(t *testing.T) {
	r := started(t, "replaced", "autoscaled", "--no-hooks", slower)
	old, load := r.nodes(), flood(30, r)
	r.upgrade(withLimit(24), "--set=config.log.format=json")
	r.awaitReplaced(old, 3)
	r.awaitShared(3, 3, 24)

	old = r.nodes()
	for _, p := range old {
		r.call("DELETE", p.path(), "")
	}
	r.awaitReplaced(old, 3)
	r.awaitShared(3, 3, 24)
	load.verify()
}
