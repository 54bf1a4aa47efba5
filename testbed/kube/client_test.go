//go:build kube

package kube

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/cluster/witness"
)

// openAs opens a witness client with the credentials of a pod of the release. They stay mounted
// until the test ends.
func (r release) openAs(pod, cluster string) *witness.Client {
	check(syscall.Mount("tmpfs", "/var/run", "tmpfs", 0, "")) // in the tests' own mount namespace
	r.Cleanup(func() { check(syscall.Unmount("/var/run", 0)) })
	const dir = "/var/run/secrets/kubernetes.io/serviceaccount/"
	check(os.MkdirAll(dir, 0o755))
	for name, text := range map[string]string{
		"token": tokenOf(r.namespace, "subak", pod), "namespace": r.namespace,
		"ca.crt": get(core(r.namespace, "configmaps/kube-root-ca.crt")).at("data").fields()["ca.crt"].String(),
	} {
		check(os.WriteFile(dir+name, []byte(text), 0o600))
	}
	host, port, _ := strings.Cut(apiAddress, ":")
	r.Setenv("KUBERNETES_SERVICE_HOST", host)
	r.Setenv("KUBERNETES_SERVICE_PORT", port)
	w := must(witness.Open(cluster))
	r.Cleanup(w.Close)
	return w
}

// idlePod creates a pod object that no kubelet runs.
func (r release) idlePod(name, instance, component, machine, phase string) {
	r.call("POST", core(r.namespace, "pods"), fmt.Sprintf(`
metadata: {name: %s, labels: {app.kubernetes.io/name: subak, app.kubernetes.io/instance: %s, app.kubernetes.io/component: %s}}
spec: {schedulerName: none, serviceAccountName: subak, nodeName: %q, containers: [{name: subak, image: subak}]}`, name, instance, component, machine))
	if phase != "Pending" {
		r.call("PATCH", core(r.namespace, "pods/"+name+"/status"), fmt.Sprintf(`{"status": {"phase": %q}}`, phase))
	}
}

func TestTheWitnessListsEveryPodThatMayRunAndSwapsOnce(t *testing.T) {
	const cluster = "Any_name..1"
	r := newRelease(t, "client", "privileged")
	r.create(r.helm("template", chart, example("gateway"), "--show-only=templates/witness.yaml",
		"--set=config.membership.without_majority=witness,config.cluster.name="+cluster), "")
	want := []string{"running", "terminating", "unknown"}
	r.idlePod("running", "subak", "node", "machine", "Running")
	r.idlePod("terminating", "subak", "node", "machine", "Running")
	r.call("DELETE", core(r.namespace, "pods/terminating"), "")
	r.idlePod("unknown", "subak", "node", "machine", "Unknown")
	for i := range 260 { // more than one page of a list response
		want = append(want, fmt.Sprint("starting-", i))
		r.idlePod(want[len(want)-1], "subak", "node", "machine", "Pending")
	}
	r.idlePod("unscheduled", "subak", "node", "", "Pending")
	r.idlePod("failed", "subak", "node", "machine", "Failed")
	r.idlePod("succeeded", "subak", "node", "machine", "Succeeded")
	r.idlePod("job", "subak", "hook", "machine", "Running")
	r.idlePod("other-release", "other", "node", "machine", "Running")

	w, ctx := r.openAs("running", cluster), t.Context()
	first, err := w.ReadWithPods(ctx)
	slices.Sort(want)
	if err != nil || w.Pod() != "running" || first.Record != nil || !slices.Equal(first.Pods, want) {
		t.Fatalf("%s sees %+v, %v", w.Pod(), first, err)
	}
	largest := bytes.Repeat([]byte{0xff}, witness.RecordMax)
	if err := w.Swap(ctx, first.Version, largest); err != nil {
		t.Fatal(err)
	}
	for _, record := range [][]byte{{1}, largest} {
		if err := w.Swap(ctx, first.Version, record); !errors.Is(err, witness.ErrChanged) {
			t.Errorf("a second swap of one version gives %v", err)
		}
	}
	if s, err := w.ReadWithPods(ctx); err != nil || !bytes.Equal(s.Record, largest) || s.Version == first.Version {
		t.Errorf("%d bytes of version %s were read back, %v", len(s.Record), s.Version, err)
	}

	r.call("DELETE", core(r.namespace, "configmaps/"+witness.ObjectName(cluster)), "")
	if err := w.Swap(ctx, first.Version, largest); err == nil || !strings.Contains(err.Error(), "create configmap any-name--1-witness") {
		t.Errorf("without the object: %v", err)
	}
}
