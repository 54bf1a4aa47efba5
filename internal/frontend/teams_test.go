package frontend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnInvalidLineDoesNotBlockRevocationsAndRaisesAnAlarm(t *testing.T) {
	const search, support, short = "sk-team-7Q2M4XW9RT5B8NC3", "sk-team-K8D3VZ6HP2J9YF4A", "k3y9x"
	provider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer provider.Close()
	file := filepath.Join(t.TempDir(), "teams.txt")
	save := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("Team Key\nsearch " + search + "\nsupport " + support + "\n")
	m, _ := open(t, parse(t, fmt.Sprintf(`listeners: [{name: g, listen: "127.0.0.1:0", auth: {key_file: %q}, backends: [{url: %q}], rules: [{match: {path: /v1/models}, allow: true}], on_unknown: deny}]`, file, provider.URL)))
	listener := m.listeners[0].kind
	for _, step := range []struct {
		name, text string
		admitted   map[string]bool
		lines      []int
	}{
		{"at the start", "", map[string]bool{search: true, support: true, "Key": false}, []int{1}},
		{"a revocation beside a wrong line", "search " + search + "\nmy new team\n", map[string]bool{search: true, support: false}, []int{2}},
		{"short keys and a placeholder", "a " + short + "\nsearch " + search + "\nads TBD\nb 0" + short, map[string]bool{short: true, "TBD": false}, []int{1, 3, 4}},
		{"only a wrong line", "search\n", map[string]bool{search: false, short: false}, []int{1}},
		{"a clean file", "search " + search, map[string]bool{search: true}, nil},
	} {
		if step.text != "" {
			save(step.text)
			listener.keys.poll()
			listener.keys.poll() // a change takes effect at the second poll
		}
		for key, want := range step.admitted {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/models", nil)
			r.Header.Set("Authorization", "Bearer "+key)
			listener.ServeHTTP(w, r)
			if (w.Code == http.StatusOK) != want {
				t.Errorf("%s: %s gets %d", step.name, key, w.Code)
			}
		}
		alarms := fmt.Sprint(m.keyAlarms())
		for line := 1; line <= 4; line++ {
			want := strings.Contains(fmt.Sprint(step.lines), fmt.Sprint(line))
			named := strings.Contains(alarms, fmt.Sprintf("%s:%d:", file, line)) || strings.Contains(alarms, fmt.Sprint("line ", line))
			if named != want || strings.Contains(alarms, short) || strings.Contains(alarms, search) {
				t.Errorf("%s: the alarms must name lines %v and no key: %s", step.name, step.lines, alarms)
			}
		}
	}
}
