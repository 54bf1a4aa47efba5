//go:build kube

package kube

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// callModel sends calls of one key to the pods in turn, and returns how many were admitted.
func (r release) callModel(key string, calls int) (admitted int) {
	pods := r.nodes()
	for i := range calls {
		request := must(http.NewRequest("POST", "http://127.0.0.1:8080/v1/chat/completions", strings.NewReader(`{"model":"m","max_tokens":1,"messages":[]}`)))
		request.Header = http.Header{"X-Key": {key}, "Content-Type": {"application/json"}}
		if answer, err := pods[i%len(pods)].client.Do(request); err == nil {
			io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				admitted++
			}
		}
	}
	return admitted
}

// expectBill checks the billed usage and the data loss alarm at each pod. loss is a substring of
// the alarm's text, or "" to expect no alarm.
func (r release) expectBill(calls int, loss string) {
	r.Helper()
	for _, p := range r.nodes() {
		var bill api.Usage
		_, body := p.get("http://127.0.0.1:7947/v1/usage", adminToken)
		check(json.Unmarshal([]byte(body), &bill))
		billed := 0
		for _, line := range bill.Lines {
			billed += int(line.Calls)
		}
		s, _ := p.nodeStatus()
		alarmed := slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmLoss && strings.Contains(a.Words, loss) })
		if billed != calls || bill.Complete != (loss == "") || alarmed != (loss != "") {
			r.Fatalf("%s has billed %d of %d calls; complete: %v, gaps: %q, alarms: %v", p.name, billed, calls, bill.Complete, bill.Gaps, s.Alarms)
		}
	}
}

func TestCountsBlocksAndTheBillOutliveAllPods(t *testing.T) {
	t.Parallel()
	const limit, used = 10, 4
	r := newRelease(t, "snapshot", "restricted")
	r.helm("install", chart, "--values=testdata/billed.yaml", "--disable-openapi-validation", "--no-hooks", "--set=replicas=3")
	secret := core(r.namespace, "secrets/subak-snapshot-witness")
	awaitReady := func(old []*pod, pods int) {
		r.awaitNodes(pods, "new pods are ready", func(p *pod, s api.Status) bool {
			if old != nil && r.callModel("thief", pods) > 0 {
				t.Fatal("a blocked key has passed")
			}
			return s.Ready && s.Epoch.Active && !slices.Contains(old, p)
		})
	}
	scaleToZero := func() []*pod {
		old := r.nodes()
		r.upgrade("--no-hooks", "--set=replicas=0")
		r.await("no pod is left", func() bool { return len(r.nodes()) == 0 })
		return old
	}
	awaitReady(nil, 3)
	block := r.nodes()[0].start("key", "block", "api", "thief")
	<-block.Done()
	if _, err := block.Ended(); err != nil {
		t.Fatal(block.Failure())
	}
	calls := 0
	for key := range 20 {
		calls += r.callModel(fmt.Sprint("customer", key), used)
	}

	old := scaleToZero()
	newKey := base64.StdEncoding.EncodeToString([]byte("another gossip key of this test."))
	r.call("PATCH", core(r.namespace, "secrets/subak"), fmt.Sprintf(`{"stringData": {"gossip-keys": %q}}`, newKey))
	r.upgrade("--no-hooks", "--set=replicas=3")
	awaitReady(old, 3)
	r.expectBill(calls, "")
	for key := range 10 {
		admitted := r.callModel(fmt.Sprint("customer", key), limit)
		calls += admitted
		if admitted != limit-used {
			t.Fatalf("after a scale to zero, key %d had %d calls left, want %d", key, admitted, limit-used)
		}
	}

	// Wait for two snapshot saves, because the first may have begun before the last call.
	for range 2 {
		before := get(secret).text("metadata.resourceVersion")
		r.expectBill(calls, "") // makes each pod seal its part of the bill
		r.nodes()[0].start("key", "block", "api", "other"+before)
		r.await("the snapshot is saved", func() bool { return get(secret).text("metadata.resourceVersion") != before })
	}
	old = r.nodes()
	r.crash(old...)
	awaitReady(old, 3)
	r.expectBill(calls, "saved when they stopped")
	if admitted := r.callModel("customer0", limit) + r.callModel("customer19", limit); admitted != limit-used {
		t.Fatalf("after a crash, two keys had %d calls left, want %d", admitted, limit-used)
	}

	scaleToZero()
	r.call("PATCH", "/apis/rbac.authorization.k8s.io/v1/namespaces/snapshot/roles/subak", `{"rules": [
		{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "patch"]}, {"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}]}`)
	r.call("PATCH", "/apis/apps/v1/namespaces/snapshot/deployments/subak", `{"spec": {"replicas": 1}}`)
	awaitReady(nil, 1)
	r.expectBill(0, "allows get on secrets/subak-snapshot-witness")
}

func TestAnUpgradeThatReplacesTheWitnessAtZeroReplicasIsReportedAsALoss(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "force-replaced", "restricted")
	r.helm("install", chart, "--values=testdata/billed.yaml", "--disable-openapi-validation", "--no-hooks", "--set=replicas=1",
		"--set=config.budgets[0].allowances[0]=1G tokens/month")
	restart := func(upgrades int, flags ...string) {
		r.upgrade("--no-hooks", "--set=replicas=0")
		r.await("no pod is left", func() bool { return len(r.nodes()) == 0 })
		for range upgrades {
			r.upgrade(append(flags, "--no-hooks")...)
		}
		r.upgrade(append(flags, "--no-hooks", "--set=replicas=1")...)
		r.awaitNodes(1, "a new pod is ready", func(_ *pod, s api.Status) bool { return s.Ready })
	}
	calls := 0
	r.awaitNodes(1, "a call is admitted", func(_ *pod, s api.Status) bool {
		if s.Ready {
			calls += r.callModel("customer", 1)
		}
		return calls > 0
	})

	restart(0)
	r.expectBill(calls, "")

	restart(1, "--force-replace", "--server-side=false") // the last upgrade finds both objects empty
	r.expectBill(0, "subak-force-replaced-witness")
	for _, loss := range []string{"the counts of keys", "the allowances", "started from its file"} {
		r.awaitNodes(1, "the alarm loss names "+loss, func(p *pod, _ api.Status) bool {
			_, losses := p.get("http://127.0.0.1:7947"+api.LossesPath, adminToken)
			return strings.Contains(losses, loss)
		})
	}
}
