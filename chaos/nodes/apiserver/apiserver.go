// Package apiserver fakes the parts of the Kubernetes API that the witness uses: the list of pods, and
// versioned objects that are updated by merge patches. testbed/kube tests the same client against a
// real API server.
//
// Its API may change at any time.
package apiserver

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
)

// Fake is an API server. It is safe for concurrent use.
type Fake struct {
	pods func() []string

	mu      sync.Mutex
	objects map[string]object // by path
}

type object = map[string]any

// New returns a server that has only the objects of a new Helm release, and lists the given pods.
func New(pods func() []string) *Fake { return &Fake{pods: pods, objects: map[string]object{}} }

// MarshalJSON returns all objects, by their paths.
func (s *Fake) MarshalJSON() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.Marshal(s.objects)
}

// UnmarshalJSON adds the objects that [Fake.MarshalJSON] has returned.
func (s *Fake) UnmarshalJSON(text []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.Unmarshal(text, &s.objects)
}

func (s *Fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/pods") {
		var items []object
		for _, pod := range s.pods() {
			items = append(items, object{"metadata": object{"name": pod}})
		}
		_ = json.NewEncoder(w).Encode(object{"items": items})
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.objects[r.URL.Path]
	if o == nil { // start with the object as the Helm chart creates it
		o = object{"metadata": object{"resourceVersion": "1"}}
		if strings.Contains(r.URL.Path, "/configmaps/") {
			o["data"] = object{"selector": "app=subak"}
		}
		s.objects[r.URL.Path] = o
	}
	if r.Method == http.MethodPatch {
		var patch object
		if text, _ := io.ReadAll(r.Body); json.Unmarshal(text, &patch) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if want := versionOf(patch); want != 0 && want != versionOf(o) {
			w.WriteHeader(http.StatusConflict)
			return
		}
		next := versionOf(o) + 1
		merge(o, patch)
		merge(o, object{"metadata": object{"resourceVersion": strconv.Itoa(next)}})
	}
	_ = json.NewEncoder(w).Encode(o)
}

func versionOf(o object) int {
	metadata, _ := o["metadata"].(object)
	text, _ := metadata["resourceVersion"].(string)
	version, _ := strconv.Atoi(text)
	return version
}

// merge applies a JSON merge patch (RFC 7386).
func merge(o, patch object) {
	for name, value := range patch {
		switch inner, isObject := value.(object); {
		case value == nil:
			delete(o, name)
		case isObject:
			if _, ok := o[name].(object); !ok {
				o[name] = object{}
			}
			merge(o[name].(object), inner)
		default:
			o[name] = value
		}
	}
}
