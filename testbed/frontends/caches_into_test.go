//go:build linux && frontends

package frontends

import (
	"os"
	"strings"
	"testing"
)

func TestAFailedSnippetLeavesTheCachesFileAsItWas(t *testing.T) {
	m, names := startSettingsOrigins(t, policy{limit: 1000})
	const file = "conf.d/subak.conf"
	m.replaceNginx(t, nginxInclude+names.Replace("server { SITE location / { proxy_pass http://ONE; } }"))
	m.edit(t, "site.conf", "conf.d/*.conf", file) // which does not exist yet
	m.addSubakToNginx(t)
	must(t, os.Chmod(m.Path(file), 0o640))
	m.addSubakToNginx(t)
	if info, err := os.Stat(m.Path(file)); err != nil || info.Mode() != 0o640 {
		t.Errorf("the mode is lost: %v, %v", info, err)
	}

	before, own := m.Read(t, file), m.Read(t, "nginx.conf")
	if out, err := m.shell(m.generator + " snippet nginx subak.yaml --from nginx.conf --into nginx.conf"); err == nil || m.Read(t, "nginx.conf") != own {
		t.Errorf("the operator's own file is replaced: %s", out)
	}
	m.edit(t, "site.conf", "proxy_pass ", "proxy_bind 127.0.5.1;\nproxy_pass ")
	if out, err := m.shell(m.nginxCommands(t)); err == nil || !strings.Contains(out, "proxy_bind") {
		t.Fatalf("want a refusal: %s", out)
	}
	if got := m.Read(t, file); got != before {
		t.Errorf("after a refusal, the file has %d of %d bytes", len(got), len(before))
	}
}
