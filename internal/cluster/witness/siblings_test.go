package witness

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// madePod describes a fake pod. Its address is 10.0.0.N, where N is its position in a list. The
// first pod is the client's own.
type madePod struct {
	owner, labels string // labels as in a=1,b=2
	image, env    string
	metadata      string // extra JSON members of the metadata
	phase, ready  string
}

func (p madePod) json(n int) string {
	labels := map[string]string{}
	for pair := range strings.SplitSeq(p.labels, ",") {
		key, value, _ := strings.Cut(pair, "=")
		labels[key] = value
	}
	text, _ := json.Marshal(labels)
	name, value, _ := strings.Cut(p.env, "=")
	return fmt.Sprintf(`{"metadata": {%s "labels": %s, "ownerReferences": [{"name": %q}]},
		"spec": {"containers": [{"image": %q, "env": [{"name": %q, "value": %q}]}]},
		"status": {"phase": %q, "podIP": "10.0.0.%d", "conditions": [{"type": "Ready", "status": %q}]}}`,
		p.metadata, text, p.owner, p.image, name, value, cmp.Or(p.phase, "Running"), n, cmp.Or(p.ready, "True"))
}

func among(t *testing.T, pods ...madePod) *Client {
	return client(t, func(w http.ResponseWriter, r *http.Request) {
		fields, label := r.URL.Query().Get("fieldSelector"), r.URL.Query().Get("labelSelector")
		var items []string
		for i, p := range pods {
			switch {
			case fields == "metadata.name=me" && i > 0, fields == "status.phase=Running" && p.phase != "":
			case label == "" || slices.Contains(strings.Split(p.labels, ","), label):
				items = append(items, p.json(i+1))
			}
		}
		fmt.Fprintf(w, `{"items": [%s]}`, strings.Join(items, ","))
	})
}

func TestSiblingsAreThePodsOfAllRevisionsOfOneService(t *testing.T) {
	for name, revisions := range map[string][2]madePod{
		"Deployment": {
			{owner: "rl-new", labels: "app=rl,version=2,pod-template-hash=new"},
			{owner: "rl-old", labels: "app=rl,version=1,pod-template-hash=old"},
		},
		"Argo Rollouts": {
			{owner: "rl-new", labels: "app=rl,rollouts-pod-template-hash=new"},
			{owner: "rl-old", labels: "app=rl,rollouts-pod-template-hash=old"},
		},
		"from a Deployment to a Rollout": {
			{owner: "rl-new", labels: "app=rl,rollouts-pod-template-hash=new"},
			{owner: "rl-old", labels: "app=rl,pod-template-hash=old"},
		},
		"StatefulSet or DaemonSet": {
			{owner: "rl", labels: "app=rl,controller-revision-hash=rl-new,statefulset.kubernetes.io/pod-name=rl-0"},
			{owner: "rl", labels: "app=rl,controller-revision-hash=rl-old,statefulset.kubernetes.io/pod-name=rl-1"},
		},
		"OpenShift": {
			{owner: "rl-2", labels: "app=rl,deploymentconfig=rl,deployment=rl-2"},
			{owner: "rl-1", labels: "app=rl,deploymentconfig=rl,deployment=rl-1"},
		},
		"Knative": {
			{owner: "rl-00002-deployment-new", labels: "app=rl-00002,serving.knative.dev/configuration=rl,pod-template-hash=new"},
			{owner: "rl-00001-deployment-old", labels: "app=rl-00001,serving.knative.dev/configuration=rl,pod-template-hash=old"},
		},
		"Flagger": {
			{owner: "rl-new", labels: "app=rl,pod-template-hash=new"},
			{owner: "rl-primary-old", labels: "app=rl-primary,pod-template-hash=old"},
		},
	} {
		redis := madePod{owner: "rl-redis-x", labels: "app=rl,pod-template-hash=x", image: "redis"}
		for own := range revisions {
			got, lookalikes, err := among(t, revisions[own], revisions[1-own], redis).Siblings(t.Context())
			slices.SortFunc(got, netip.Addr.Compare)
			if want := "[10.0.0.1 10.0.0.2]"; err != nil || fmt.Sprint(got) != want || len(lookalikes) > 0 {
				t.Errorf("%s, from revision %d: got %v, %v, %v, want %s", name, own, got, lookalikes, err, want)
			}
		}
	}
}

func TestAnotherWorkloadLooksAlikeUnlessSomethingMarksItAsAnotherService(t *testing.T) {
	got, lookalikes, err := among(t,
		madePod{owner: "blue", labels: "app=rl", image: "registry:5000/subak:1"},
		madePod{owner: "green", labels: "app=rl", image: "registry:5000/subak:2@sha256:0"},
		madePod{owner: "named", labels: "app=rl", image: "registry:5000/subak:1", env: "SUBAK_CLUSTER_NAME=other"},
		madePod{owner: "release", labels: "app=rl,app.kubernetes.io/instance=b", image: "registry:5000/subak:1"},
		madePod{owner: "redis", labels: "app=rl", image: "registry:5000/redis:1"},
		madePod{owner: "former", labels: "app=rl", image: "registry:5000/subak:1", ready: "False"},
	).Siblings(t.Context())
	if got, want := fmt.Sprint(got, lookalikes, err), "[10.0.0.1] map[10.0.0.2:green] <nil>"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPodsThatGetNoCallsAreOutOfService(t *testing.T) {
	pods := []madePod{
		{}, {},
		{metadata: `"deletionTimestamp": "2026-01-01T00:00:00Z",`}, {ready: "False"}, {ready: "Unknown"},
		{phase: "Pending"}, {phase: "Succeeded"}, {phase: "Failed"},
	}
	var addrs []netip.Addr
	for i := range len(pods) + 1 { // the last address belongs to no pod
		addrs = append(addrs, netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}))
	}
	if got, err := among(t, pods...).OutOfService(t.Context(), addrs); err != nil || !slices.Equal(got, addrs[2:len(pods)]) {
		t.Errorf("got %v, %v, want %v", got, err, addrs[2:len(pods)])
	}
}
