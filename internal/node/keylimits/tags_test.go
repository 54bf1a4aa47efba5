package keylimits

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/gateway/objects"
)

// formGateways makes a cluster of gateways that have no key limits.
func (w *world) formGateways(members string, nodes ...*node) {
	w.members, w.limits = strings.Fields(members), nil
	s := w.setting()
	s.Tags = true
	for _, n := range nodes {
		n.Apply(s)
	}
	time.Sleep(5 * time.Second)
}

func (n *node) callObjects(method, path string) (*objects.Call, *objects.Refusal) {
	c := &objects.Call{Policy: &objects.Policy{Isolate: true}, Keys: n.TagKeys().Load(), Team: "search"}
	_, refusal := c.ReadPath(method, path, nil)
	return c, refusal
}

func (n *node) newFileID() string {
	c, _ := n.callObjects("POST", "/v1/files")
	var file struct{ ID string }
	json.NewDecoder(c.Tag(strings.NewReader(`{"id":"file-1"}`), 1, false)).Decode(&file)
	return file.ID
}

func TestTagsOutlastARestartAMergeAndARestore(t *testing.T) {
	inWorld(t, func(w *world) {
		var ids []string
		found := func(deps Deps) *node {
			n := w.add(deps)
			w.formGateways(deps.Name, n)
			ids = append(ids, n.newFileID())
			return n
		}
		check := func(when string, after time.Duration, nodes ...*node) {
			time.Sleep(after) // a secret without state would be gone
			for _, n := range nodes {
				for i, id := range ids {
					if _, refusal := n.callObjects("GET", "/v1/files/"+id); refusal != nil {
						t.Errorf("%s, %s refuses ID %d: %v", when, n.deps.Name, i, refusal)
					}
				}
			}
		}
		a, onDisk := found(Deps{Name: "a"}), Deps{Name: "b", DataDir: t.TempDir()}
		found(onDisk).Close()
		if _, refusal := a.callObjects("GET", "/v1/files/"+ids[1]); refusal == nil {
			t.Fatal("another cluster's ID is valid")
		}
		b := w.add(onDisk)
		w.formGateways("a b", a, b)
		check("after a merge", 2*time.Minute, a, b)

		c := found(Deps{Name: "c"})
		for chunk := range b.SecretsKind().Export(t.Context(), durable.Scope{}) {
			if err := c.SecretsKind().Merge(t.Context(), chunk); err != nil {
				t.Fatal(err)
			}
		}
		a.Close()
		b.Close()
		check("after a restore", 16*time.Minute, c)
	})
}

func TestTheSecretsAnnounceThatTheNodeRemovesTags(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.add(Deps{Name: "a"})
		w.formGateways("a", a)
		var fields map[string]any
		if err := msgpack.Unmarshal(a.mergeSecretsMessage("b", &secretsMessage{}).bytes(), &fields); err != nil || fields["t"] != true {
			t.Errorf("got %v, %v", fields, err)
		}
	})
}
