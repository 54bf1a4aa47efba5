package snippet

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// trafficServerWith returns the files of an installation with further lines, which are pairs of a name and a text.
func trafficServerWith(pairs ...string) map[string]string {
	files := trafficServerInstallation()
	for i := 0; i < len(pairs); i += 2 {
		files[pairs[i]] += pairs[i+1]
	}
	return files
}

func TestTrafficServersReplacementsAreAcceptedWhenTyped(t *testing.T) {
	const ports, second = "CONFIG proxy.config.http.server_ports STRING ", "8082:ip-in=127.0.0.1"
	const http, rule = "records:\n  http:\n    ", "map http://a/ https://b/ @plugin=conf_remap.so @pparam="
	const enforced = "records:\n  ssl:\n    client:\n      verify:\n        server:\n          policy: ENFORCED\n"
	printed := regexp.MustCompile(`^refused (\S+):(\d+): .*; replace the line by:\n    ((?s).*)`)
	for _, tc := range []struct {
		name  string
		files []string
		want  string // in the changed file
	}{
		{"parents by address", []string{"parent.config", "dest_domain=. parent=p:80;q:80 round_robin=true go_direct=true"}, "round_robin=strict go_direct=true"},
		{"in another spelling", []string{"parent.config", `dest_domain=. go_direct=true Round_Robin="True"`}, `go_direct=true Round_Robin="strict"`},
		{"in another file", []string{"records.config", "CONFIG proxy.config.http.parent_proxy.file STRING p", "p", "dest_domain=. round_robin=true"}, "=strict"},
		{"a strategy by address", []string{"strategies.yaml", "strategies:\n  - strategy: rr_ip\n    policy: 'rr_ip' # ü\n"}, "rr_ip\n    policy: 'rr_strict' # ü\n"},
		{"in one line", []string{"strategies.yaml", "strategies: [{ü: ü, strategy: rr_ip, policy: rr_ip}]"}, "strategy: rr_ip, policy: rr_strict}]"},
		{"included", []string{"strategies.yaml", "#include more.yaml\n", "more.yaml", "strategies:\n- policy: rr_ip\n  groups: [*g]"}, "- policy: rr_strict"},
		{"in a directory", []string{"records.yaml", "records: {url_remap: {strategies: {filename: s}}}", "s/a.yaml", "strategies:\n- policy: rr_ip"}, "rr_strict"},
		{"PROXY", []string{"records.yaml", http + "proxy_protocol_out: 1\n"}, http + "proxy_protocol_out: -1\n"},
		{"a later document", []string{"records.yaml", "records: {}\n---\n" + http + "proxy_protocol_out: !!int '2'\r\n"}, "!!int '-1'"},
		{"no DNS", []string{"records.yaml", "ts: {http: {a: 1, no_dns_just_forward_to_parent: 1, b: 1}}"}, "{a: 1, no_dns_just_forward_to_parent: 0, b: 1}"},
		{"an early lookup", []string{"records.yaml", http + "doc_in_cache_skip_dns: 0\n"}, "doc_in_cache_skip_dns: 1\n"},
		{"no cache", []string{"records.yaml", http + "cache: {http: 0}"}, "cache: {http: 1}"},
		{"a repeated read", []string{"records.yaml", http + "cache:\n      open_write_fail_action: 5"}, "open_write_fail_action: 2"},
		{"the visitor's TLS name", []string{"records.yaml", "records:\n  ssl:\n    client:\n      sni_policy: server_name"}, "      sni_policy: host"},
		{"an outgoing address", []string{"records.yaml", http + "server_ports: 80:ip-out=192.0.2.1 " + second}, second + ":ip-out=192.0.2.1"},
		{"folded ports", []string{"records.yaml", http + "server_ports: >-\n      80:ip-out=192.0.2.1\n      " + second + "\n    a: 1"}, "      " + second + ":ip-out=192.0.2.1\n"},
		{"commas", []string{"records.config", ports + "80:ip-out=192.0.2.1," + second}, "," + second + ":ip-out=192.0.2.1"},
		{"the second port first", []string{"records.config", ports + second + ",80:ip-out=192.0.2.1"}, second + ":ip-out=192.0.2.1,80"},
		{"the number last", []string{"records.config", ports + "ip-out=192.0.2.1:80 ip-in=127.0.0.1:8082"}, ":8082:ip-out=192.0.2.1"},
		{"both families", []string{"records.config", ports + "80:ip-out=[2001:db8::1]:ip-out=192.0.2.1 " + second}, second + ":ip-out=192.0.2.1:ip-out=[2001:db8::1]"},
		{"another address", []string{"records.config", ports + "80:ip-out=192.0.2.1 " + second + ":ip-out=192.0.2.2"}, second + ":ip-out=192.0.2.1"},
		{"the origins' family", []string{"records.config", ports + "80:ip-resolve=ipv6;none " + second}, second + ":ip-resolve=ipv6;none"},
		{"a rule's YAML", []string{"remap.config", rule + "tls", "tls", enforced}, "subak/ @plugin=conf_remap.so @pparam=proxy.config.ssl.client.verify.server.policy=ENFORCED"},
		{"an alias", []string{"remap.config", rule + "tls", "tls", "a: &a {sni_policy: remap}\nrecords: {ssl: {client: *a}}"}, "@pparam=proxy.config.ssl.client.sni_policy=remap"},
	} {
		files := trafficServerWith(tc.files...)
		got := conflictsIn(t, "trafficserver", files)
		fix := printed.FindStringSubmatch(got)
		if fix == nil {
			t.Errorf("%s: want a replacement, got %.200s", tc.name, got)
			continue
		}
		number, _ := strconv.Atoi(fix[2])
		lines := strings.Split(files[fix[1]], "\n")
		lines[number-1] = strings.TrimSuffix(lines[number-1], strings.TrimLeft(lines[number-1], " ")) + fix[3]
		files[fix[1]] = strings.Join(lines, "\n")
		if !strings.Contains(files[fix[1]], tc.want) {
			t.Errorf("%s: want %q in %s", tc.name, tc.want, files[fix[1]])
		}
		if again := conflictsIn(t, "trafficserver", files); strings.HasPrefix(again, "refused") {
			t.Errorf("%s: the replacement is %s", tc.name, again)
		}
	}
}

func TestTrafficServersOtherConflictsNameTheirFix(t *testing.T) {
	const ports, rule = "CONFIG proxy.config.http.server_ports STRING 8082:ip-in=127.0.0.1 ", "map http://a/ https://b/ @plugin=conf_remap.so @pparam=own.yaml"
	const version10, numeric = "records: {diags: {debug: {enabled: 0}}}", "map http://a/ http://[2001:db8::1]:81/"
	const named = rule + " @plugin=tslua.so @pparam=subak.lua @pparam=x\nmap_with_recv_port http://x.subak:8082/ http://origins.subak/ @strategy=s"
	for _, tc := range []struct {
		name  string
		files []string
		want  string
	}{
		{"other policies", []string{"parent.config", "dest_domain=. round_robin=strict go_direct=true", "strategies.yaml", "# policy: rr_ip\nstrategies: [{strategy: rr_ip, policy: latched}]"}, "-- Written by"},
		{"a parent by visitor", []string{"parent.config", "dest_domain=. SRC_IP=10.0.0.1 parent=p:80"}, "select the rule by its destination"},
		{"a parent for plugins", []string{"parent.config", "dest_domain=. internal=true parent=p:80"}, "select the rule by its destination"},
		{"a rule by address", []string{"records.yaml", version10, "cache.config", "dest_ip=192.0.2.1 action=never-cache"}, "with dest_host or dest_domain"},
		{"a parent by address", []string{"records.yaml", version10, "parent.config", "DEST_IP=192.0.2.1 parent=p:80"}, "with dest_host or dest_domain"},
		{"a numeric origin", []string{"records.yaml", version10, "parent.config", "dest_host=b parent=p:80", "remap.config", numeric}, "give the origin a name"},
		{"a rule without an origin", []string{"records.yaml", version10, "parent.config", "dest_host=b parent=p:80", "remap.config", "map http://a/ @strategy=s"}, "refused remap.config"},
		{"one without parents", []string{"records.yaml", version10, "remap.config", numeric}, "-- Written by"},
		{"a rule's repeated read", []string{"records.yaml", version10, "remap.config", rule, "own.yaml", "records: {http: {cache: {open_write_fail_action: 6}}}"}, "write 2 for"},
		{"these in version 9", []string{"records.config", "CONFIG proxy.config.http.cache.http INT 0\n", "cache.config", "dest_ip=192.0.2.1 action=never-cache",
			"parent.config", "dest_host=b parent=p:80", "remap.config", numeric}, "-- Written by"},
		{"ports that differ", []string{"records.config", ports + "80:ip-out=192.0.2.1 443:ssl"}, "give all ports the same"},
		{"a transparent port", []string{"records.config", ports + "80:tr-full"}, "X-Forwarded-For"},
		{"an alias of a value", []string{"records.yaml", "a: &a 2\nrecords:\n  http:\n    proxy_protocol_out: *a\n    b: 2"}, "write -1 for 2"},
		{"invalid YAML", []string{"records.yaml", "records: {"}, "refused records.yaml"},
		{"PROXY in a rule", []string{"remap.config", rule, "own.yaml", "records: {http: {proxy_protocol_out: 1}}"}, "PROXY header"},
		{"a setting that the second rule lacks", []string{"remap.config", named, "own.yaml", "records: {ssl: {client: {sni_policy: remap}}}"}, "add @plugin=conf_remap.so @pparam=proxy.config.ssl.client.sni_policy=remap to"},
	} {
		if got := conflictsIn(t, "trafficserver", trafficServerWith(tc.files...)); !strings.Contains(got, tc.want) {
			t.Errorf("%s: want %q in %.300s", tc.name, tc.want, got)
		}
	}
}
