package snippet

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// conflictsIn returns the snippet of a cache with these files, or else its error.
func conflictsIn(t *testing.T, proxy string, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w := &writer{Options: Options{From: dir, Threads: 100}, proxy: proxy}
	if proxy == "varnish" {
		w.From = filepath.Join(dir, "default.vcl")
	}
	s, err := w.checkedSnippet(cachePlan{Node: netip.MustParseAddrPort("127.0.0.1:8081"), Origins: netip.MustParseAddrPort("127.0.0.1:8082")})
	if err != nil {
		return "refused " + strings.ReplaceAll(err.Error(), dir+"/", "")
	}
	return s.Text
}

func TestVarnishsConflictsAreFoundInAllItsFiles(t *testing.T) {
	const start = "vcl 4.1;\nbackend a { .host = \"a\"; }\ninclude \"subak.vcl\";\n"
	for _, tc := range []struct{ name, main, other, want string }{
		{"a backend of an included file", start + `include "sites/b.vcl";`, "backend b-2 { }", `== "b-2") { set bereq.backend = b-2; }`},
		{"a pattern", start + `include +glob "./sites/*.vcl";`, "backend b { }", `== "b")`},
		{"comments and strings", start + "# backend c {\n/* .proxy_header */ sub vcl_pipe { set a = {\" return (pipe); } \"}; }", "", ".max_connections = 40;"},
		{"a director", "sub vcl_init { new d = directors.random(); }" + start, "", "set bereq.backend = d.backend();"},
		{"a late director", start + "sub vcl_init { new d = directors.random(); }", "", ":4: move sub vcl_init above"},
		{"a late default backend", "include \"subak.vcl\";\nbackend a { }", "", ":2: move backend a above"},
		{"a missing file", start + `include "absent.vcl";`, "", " absent.vcl"},
		{"a cycle", start + `include "sites/b.vcl";`, `include "default.vcl";`, "form a cycle"},
		{"a called return", start + "sub vcl_backend_fetch { call own; }\ninclude \"sites/b.vcl\";", "sub own {\n return(fetch);\n}", "b.vcl:2: this return would skip the node; replace the line by:\n    call subak_fetch;"},
		{"the same return elsewhere", start + "sub vcl_miss { return (fetch); }", "", "backend subak {"},
		{"PROXY", start + "backend p {\n  .proxy_header = 2;\n}", "", "default.vcl:5: the PROXY header would have the node's address, so let the origin read X-Forwarded-For instead; delete the line"},
		{"no include", "backend a { }\nsub vcl_init { }\nsub vcl_recv {\n}", "", ":3: subak.vcl must be included above this subroutine; replace the line by:\n    include \"subak.vcl\";\n    sub vcl_recv {"},
		{"no subroutine", "backend a { }", "", "backend a { }\n    include \"subak.vcl\";"},
		{"a late include", "sub vcl_recv { }\ninclude \"subak.vcl\";", "", ":2: subak.vcl must be included further up; delete the line"},
		{"a dynamic backend", start + "sub vcl_recv { set req.backend_hint = d.backend(\"a\"); }", "", "a backend that a module creates"},
		{"a rollback", start + "sub vcl_synth {\n std.rollback(req);\n}", "", "by:\n    call subak_rollback;"},
		{"a rollback of a fetch", start + "sub vcl_backend_error { std.rollback(bereq); }", "", "backend subak {"},
		{"a label", start + "sub vcl_recv { return (vcl(other)); }", "", "labelled VCL"},
		{"a truncated file", start + "sub vcl_recv { beresp.backend ==", "", "refused"},
	} {
		if got := conflictsIn(t, "varnish", map[string]string{"default.vcl": tc.main, "sites/b.vcl": tc.other}); !strings.Contains(got, tc.want) {
			t.Errorf("%s: want %q in %.600s", tc.name, tc.want, got)
		}
	}
}

func TestTrafficServersConflictsAreFoundInAllItsFiles(t *testing.T) {
	const accepted, rule = "-- Written by", "map http://a/ https://b/ "
	for _, tc := range []struct{ name, file, text, want string }{
		{"a plain rule", "remap.config", rule + "@plugin=conf_remap.so @pparam=proxy.config.http.cache.http=0\n#" + rule + "@strategy=s", accepted},
		{"an included, continued rule", "sites/a", "\n" + rule + "\\\n @strategy=s", "sites/a:2-3: only the second pass"},
		{"a WebSocket", "remap.config", "map wss://a/ wss://b/ @strategy=s", "\n    map_with_recv_port ws://rule-"},
		{"a file of header_rewrite", "remap.config", rule + "@plugin=header_rewrite.so @pparam=tls.conf", "@pparam=proxy.config.ssl.client.sni_policy=remap"},
		{"a setting beside a name", "remap.config", rule + "@strategy=s @plugin=tslua.so @pparam=subak.lua @pparam=x", "move the strategy"},
		{"a filter in the place of a name", "remap.config", rule + "@strategy=s @plugin=tslua.so @pparam=subak.lua @action=allow", "it needs this rule's strategy"},
		{"a split rule", "remap.config", "map http://a/ http://127.0.0.1:8081", "give it the origin's URL"},
		{"PROXY in a rule", "remap.config", rule + "@plugin=conf_remap.so @pparam=proxy.config.http.proxy_protocol_out=1", "PROXY header"},
		{"PROXY", "records.config", "CONFIG proxy.config.http.proxy_protocol_out INT 2", "proxy_protocol_out INT -1"},
		{"no DNS", "records.config", "CONFIG proxy.config.http.no_dns_just_forward_to_parent INT 1", "parent INT 0"},
		{"the visitor's TLS name", "records.config", "CONFIG proxy.config.ssl.client.sni_policy STRING server_name", "STRING host"},
		{"an outgoing address", "records.config", "CONFIG proxy.config.http.server_ports STRING 80:ip-out=192.0.2.1 8082:ip-in=127.0.0.1", "8082:ip-in=127.0.0.1:ip-out=192.0.2.1"},
		{"a parent by visitor", "parent.config", "dest_domain=. src_ip=10.0.0.1 parent=p:80", "parent.config:1"},
		{"a policy by visitor", "sni.yaml", "sni:\n- fqdn: a\n  client_sni_policy: remap", "sni.yaml:3"},
		{"global plugins", "plugin.config", "tslua.so subak.lua\nstats_over_http.so", accepted},
		{"a line without words", "plugin.config", `\`, accepted},
		{"ESI", "plugin.config", "esi.so", "@plugin=esi.so"},
		{"an operator without conditions", "plugin.config", "header_rewrite.so tls.conf", "=8082 [NOT]\n    set-config"},
	} {
		files := map[string]string{"remap.config": ".include sites\n", "tls.conf": `set-config proxy.config.ssl.client.sni_policy "remap"`, "sites/a": ""}
		files[tc.file] = tc.text
		for name, lines := range trafficServerInstallation() {
			files[name] = lines + files[name]
		}
		if got := conflictsIn(t, "trafficserver", files); !strings.Contains(got, tc.want) {
			t.Errorf("%s: want %q in %.600s", tc.name, tc.want, got)
		}
	}
}

// trafficServerInstallation returns the lines that the guide adds.
func trafficServerInstallation() map[string]string {
	return map[string]string{
		"plugin.config":  "tslua.so subak.lua\n",
		"records.config": "CONFIG proxy.config.http.server_ports STRING 80 8082:ip-in=127.0.0.1\n",
		"remap.config": "map_with_recv_port http://origins.subak:8082/ http://origins.subak/\n" +
			"map_with_recv_port ws://origins.subak:8082/ ws://origins.subak/\n",
	}
}

func TestTrafficServerGetsNoSnippetThatItWouldNotUse(t *testing.T) {
	const ports = "CONFIG proxy.config.http.server_ports STRING "
	whole := trafficServerInstallation()
	for _, tc := range []struct{ name, file, text, want string }{
		{"no plugin", "plugin.config", "# tslua.so subak.lua", "plugin.config: no miss would reach the node; add this line at the top:\n    tslua.so subak.lua"},
		{"no rules", "remap.config", "", "\n    map_with_recv_port http://origins.subak:8082/ http://origins.subak/"},
		{"one rule", "remap.config", strings.Split(whole["remap.config"], "\n")[0], "\n    map_with_recv_port ws://origins.subak:8082/ ws://origins.subak/"},
		{"no port", "records.config", ports + "80 18082", "add 8082:ip-in=127.0.0.1 to"},
		{"a later line", "records.config", whole["records.config"] + ports + "80", "add 8082:ip-in=127.0.0.1 to"},
		{"a public port", "records.config", ports + "80 8082", "write 8082:ip-in=127.0.0.1 for 8082 in"},
		{"another spelling", "records.config", ports + "80,ip-in=127.0.0.1:8082", "-- Written by"},
		{"YAML", "records.yaml", "records:\n  http:\n    server_ports: '80 8082:ip-in=127.0.0.1'", "-- Written by"},
	} {
		files := trafficServerInstallation()
		files[tc.file] = tc.text
		if got := conflictsIn(t, "trafficserver", files); !strings.Contains(got, tc.want) {
			t.Errorf("%s: want %q in %.600s", tc.name, tc.want, got)
		}
	}
}
