package witness

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestSiblingsAreThePodsOfAllRevisionsOfOneDeployment(t *testing.T) {
	item := func(deployment, hash, ip string) string {
		return fmt.Sprintf(`{"metadata": {"labels": {"app": "rl", "version": %[2]q, "pod-template-hash": %[2]q},
			"ownerReferences": [{"name": "%[1]s-%[2]s"}]}, "status": {"podIP": %[3]q}}`, deployment, hash, ip)
	}
	me := item("rl", "new", "10.0.0.1")
	c := client(t, func(w http.ResponseWriter, r *http.Request) {
		items := []string{me}
		if q := r.URL.Query(); q.Get("fieldSelector") != "metadata.name=me" {
			if got := q.Get("labelSelector"); got != "app=rl" {
				t.Errorf("selector %q, want only the label that outlasts a deploy", got)
			}
			items = append(items, item("rl", "old", "10.0.0.2"), item("rl-redis", "x", "10.0.0.3"), item("rl", "new", ""))
		}
		fmt.Fprintf(w, `{"items": [%s]}`, strings.Join(items, ","))
	})
	got, err := c.Siblings(t.Context())
	if want := "[10.0.0.1 10.0.0.2]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v, want %s", got, err, want)
	}
}
