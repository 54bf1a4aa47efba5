//go:build !race

// This file is excluded from race builds: it has no concurrency, and Envoy's types take long to
// compile a second time.

package snippet

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rate_limit_quota/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	managerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"github.com/goccy/go-yaml"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// validate parses a snippet into Envoy's protobuf types and runs their validation, including on
// messages nested in Any.
func validate(text string) error {
	raw, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return err
	}
	var lists map[string][1]json.RawMessage
	if err := json.Unmarshal(raw, &lists); err != nil {
		return err
	}
	types := map[string]proto.Message{"http_filters": &managerv3.HttpFilter{}, "rate_limits": &routev3.RateLimit{}, "clusters": &clusterv3.Cluster{}}
	for name, list := range lists {
		if err := protojson.Unmarshal(list[0], types[name]); err != nil {
			return err
		}
		if err := protorange.Range(types[name].ProtoReflect(), validateMessage); err != nil {
			return err
		}
	}
	return nil
}

func validateMessage(at protopath.Values) error {
	if m, ok := at.Index(-1).Value.Interface().(protoreflect.Message); ok {
		if v, ok := m.Interface().(interface{ ValidateAll() error }); ok {
			return v.ValidateAll()
		}
	}
	return nil
}

func TestEnvoysSnippetsAreValidByItsOwnTypes(t *testing.T) {
	const rules = `[{match: {path: "/a.b/*"}}, {match: {remote_address: "10.*", x_plan: "it's \"gold\""}, tenant: api_key}]`
	for _, tc := range []struct {
		listen, rules string
		quota         bool
		want          string
		cluster       Cluster
	}{
		{"0.0.0.0:8083", rules, false, `header_name: "api-key", descriptor_key: "api_key"`, Cluster{}},
		{"unix:/run/s.sock", "[]", false, `{pipe: {path: "/run/s.sock"}}`, Cluster{}},
		{"[::1]:8083", rules, true, `"regex":"(?i)/a\\.b([/.;?].*)?"`, Cluster{}},
		{"[::1]:8083", `[{match: {host: "*.Shop.example."}}]`, true, `"regex":"(?i)[^:]*\\.shop\\.example\\.*(:.*)?"`, Cluster{}},
		{"127.0.0.1:8083", "[]", true, "DENY_ALL", Cluster{}},
		{"127.0.0.1:8083", "[]", false, "failure_mode_deny: true", Cluster{Nodes: []string{"10.0.0.2:7946", "[::2]:7946"}, Key: []byte("k"), Dir: "/etc"}},
		{"127.0.0.1:8083", "[]", true, "STRICT_DNS", Cluster{Nodes: []string{"b.example:7946"}, Key: []byte("k"), Dir: "/etc"}},
	} {
		s, err := write("envoy", fmt.Sprintf("envoy: [{name: e, listen: %q, on_unknown: deny, quota: {enabled: %v}, domains: [{name: edge, budget: b, rules: %s}]}]",
			tc.listen, tc.quota, tc.rules), Options{Cluster: tc.cluster})
		if err == nil {
			err = validate(s.Text)
		}
		if err != nil || !strings.Contains(s.Text, tc.want) {
			t.Errorf("%v; want %s in:\n%s", err, tc.want, s.Text)
		}
		if validate(strings.Replace(s.Text, `domain: "edge"`, `domain: ""`, 1)) == nil {
			t.Error("an empty domain passes the validation")
		}
	}
}

func TestEnvoysQuotaFilterLimitsTheCommonSpellingsOfAPath(t *testing.T) {
	for _, c := range []struct {
		path            string
		exempts         bool
		matched, others string
	}{
		{"/login", false, "/login /login?x=1 /LOGIN /login/ /login;x /login.json", "/logins /login/x /a?/login"},
		{"/api/*", false, "/api /API/x /api/x?y /api;x", "/apis"},
		{"*.css", true, "/a.css /a.css?v=1", "/login?.css /login;.css /a.CSS"},
	} {
		pattern := regexp.MustCompile("^(?:" + envoyPathRE2(c.path, c.exempts) + ")$")
		for _, target := range strings.Fields(c.matched + " " + c.others) {
			if pattern.MatchString(target) != slices.Contains(strings.Fields(c.matched), target) {
				t.Errorf("the rule for %s is wrong about %s", c.path, target)
			}
		}
	}
}
