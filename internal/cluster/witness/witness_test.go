package witness

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// These tests script responses that a real API server rarely gives. make suite NAME=kube uses a real
// server.

const object = `{"metadata": {"resourceVersion": "7"}, "data": {"selector": "app=subak"}, "binaryData": {"record": "AQI="}}`

func tokenOf(pod, signature string) string {
	return "e30." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"kubernetes.io": {"pod": {"name": %q}}}`, pod)) + "." + signature
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// inPod starts a fake API server, and returns the service account directory and the environment of
// a pod named "me".
func inPod(t *testing.T, handler http.HandlerFunc) (dir string, getenv func(string) string) {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	dir = t.TempDir()
	write(t, dir, "token", tokenOf("me", "first"))
	write(t, dir, "namespace", "ns\n")
	write(t, dir, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	return dir, func(name string) string {
		return map[string]string{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}[name]
	}
}

func client(t *testing.T, handler http.HandlerFunc) *Client {
	dir, getenv := inPod(t, handler)
	c, err := open("My_edge.ns", dir, getenv)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func page(next, pod string) string {
	return fmt.Sprintf(`{"metadata": {"continue": %q}, "items": [{"metadata": {"name": %q}}]}`, next, pod)
}

func TestReadWithPodsReadsTheObjectAndThenEveryPage(t *testing.T) {
	asked := make(chan string, 3)
	c := client(t, func(w http.ResponseWriter, r *http.Request) {
		asked <- r.URL.Path
		switch q := r.URL.Query(); {
		case q.Has("resourceVersion"):
			t.Errorf("%v may be answered from a stale cache", r.URL)
		case !q.Has("labelSelector"):
			io.WriteString(w, object)
		case q.Get("continue") == "":
			io.WriteString(w, page("more", "me"))
		default:
			io.WriteString(w, page("", "a"))
		}
	})
	s, err := c.ReadWithPods(t.Context())
	if err != nil || s.Version != "7" || string(s.Record) != "\x01\x02" || !slices.Equal(s.Pods, []string{"a", "me"}) || c.Pod() != "me" {
		t.Fatalf("got %+v, %v", s, err)
	}
	if first := <-asked; first != "/api/v1/namespaces/ns/configmaps/my-edge-ns-witness" {
		t.Errorf("the first call was for %s", first)
	}
}

func TestAListThatMayLackAPodIsAnError(t *testing.T) {
	for _, tc := range []struct {
		object, pods string
		code         int
		want         string
	}{
		{object, page("", "other"), 200, "correct the entry selector"},
		{object, "{}", 200, "correct the entry selector"},
		{object, page("for ever", "me"), 200, "more than 20000 pods"},
		{object, page("", "me")[:40], 200, "reading the Kubernetes API's answer"},
		{object, `{"message": "too old"}`, 410, "410 too old"},
		{object, "", 403, "allows list on pods in namespace ns"},
		{object, "", 401, "replace the pod"},
		{object, "<html>", 307, "307 Temporary Redirect"},
		{`{"metadata": {"resourceVersion": "7"}}`, page("", "me"), 200, "has no entry selector"},
		{"{}", page("", "me"), 200, "without a version"},
	} {
		c := client(t, func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, "/pods") {
				io.WriteString(w, tc.object)
				return
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(tc.code)
			io.WriteString(w, tc.pods)
		})
		if s, err := c.ReadWithPods(t.Context()); err == nil || !strings.Contains(err.Error(), tc.want) || s.Version != "" {
			t.Errorf("want %q, got %+v, %v", tc.want, s, err)
		}
	}
}

func TestAReplacedTokenIsUsedAtOnce(t *testing.T) {
	c := client(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+tokenOf("me", "second") {
			w.WriteHeader(http.StatusUnauthorized)
		}
		io.WriteString(w, object)
	})
	if _, err := c.Read(t.Context()); err == nil {
		t.Error("the first token was accepted")
	}
	write(t, c.dir, "token", tokenOf("me", "second"))
	if _, err := c.Read(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestASwapThatCannotBeComparedOrStoredIsNotSent(t *testing.T) {
	c := client(t, func(http.ResponseWriter, *http.Request) { t.Error("it was sent") })
	if c.Swap(t.Context(), "", []byte{1}) == nil || c.Swap(t.Context(), "7", make([]byte, RecordMax+1)) == nil {
		t.Error("no error")
	}
}

func TestOpenSaysWhatIsMissing(t *testing.T) {
	dir, getenv := inPod(t, func(http.ResponseWriter, *http.Request) { t.Error("Open called the server") })
	refused := func(dir string, getenv func(string) string, want string) {
		t.Helper()
		if _, err := open("c", dir, getenv); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	refused(dir, func(string) string { return "" }, "not a Kubernetes pod")
	refused(t.TempDir(), getenv, "automountServiceAccountToken")
	write(t, dir, "ca.crt", "none")
	refused(dir, getenv, "has no certificate")
	write(t, dir, "token", "e30.e30.x")
	refused(dir, getenv, "names no pod")
}
