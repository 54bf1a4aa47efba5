// Package operator does for tests what an operator does by hand: it finds installed programs, sets up
// nginx, and follows the instructions at the top of a generated snippet.
package operator

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Program returns the absolute path of the first of the named programs that is installed, or calls
// [Lacks]. For a package directly below testbed, it also looks where scripts/setup.sh installs.
func Program(t *testing.T, names ...string) string {
	t.Helper()
	bin, err := filepath.Abs("../../bin")
	if err != nil {
		t.Fatal(err)
	}
	dirs := append(filepath.SplitList(os.Getenv("PATH")), "/usr/sbin", "/usr/local/sbin", bin+"/tools/bin", bin)
	for _, name := range names {
		for _, dir := range dirs {
			if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
				return path
			}
		}
	}
	Lacks(t, names[0])
	return ""
}

// Lacks skips a test because a program is missing. With CI=true, it fails the test instead.
func Lacks(t *testing.T, name string) {
	t.Helper()
	text := "no " + name + " on this machine: what the manual says of it is NOT tested; scripts/setup.sh installs it, or says how"
	if os.Getenv("CI") == "true" {
		t.Fatal(text)
	}
	t.Skip(text)
}

// LinesToAdd returns the lines that a snippet's comment tells users to add to their own file.
func LinesToAdd(snippet string) string {
	var lines strings.Builder
	for line := range strings.Lines(snippet) {
		if text, indented := strings.CutPrefix(line, "#     "); indented {
			lines.WriteString(text)
		}
	}
	return lines.String()
}

// NginxLimited returns the part of a server in which "location /" has the given access rules and passes
// requests on with pass. It is limited by added, the lines of [LinesToAdd]. Lines that name no @origin
// belong in the server.
func NginxLimited(added, rules, pass string) string {
	if strings.Contains(added, "@origin") {
		return fmt.Sprintf("location / {\n%s\n%s}\nlocation @origin {\n%s\n}\n", rules, added, pass)
	}
	return fmt.Sprintf("%slocation / {\n%s\n%s\n}\n", added, rules, pass)
}

// NginxBehindCache follows the instructions of subak snippet nginx --behind-cache. The argument file is where its
// output text is saved, and dir is a directory for the socket. It returns the second server, which passes
// requests on with pass, and the lines for the site's location.
func NginxBehindCache(text, file, dir, pass string) (server, location string) {
	lines := strings.NewReplacer("snippets/subak.conf", file, "/run/", dir+"/", "proxy_pass http://127.0.0.1:9000;", pass).Replace(LinesToAdd(text))
	server, location, _ = strings.Cut(lines, "\n}\n")
	return server + "\n}\n", location
}

// NginxLua returns the lines that load nginx's Lua module from the Debian packages under root.
func NginxLua(root string) string {
	return fmt.Sprintf("load_module %[1]s/ndk_http_module.so;\nload_module %[1]s/ngx_http_lua_module.so;\n", root+"/usr/lib/nginx/modules")
}

// Nginx describes an nginx that stays in the foreground, and writes only to its own directory.
type Nginx struct {
	// Program is the executable; the default is the installed one.
	Program string
	// Head is the beginning of the main file, and Site the content of its http block.
	Head, Site string
	// Workers is the number of worker processes; the default is 1.
	Workers int
}

// nginxMain has Debian's default number of connections.
const nginxMain = `%s
worker_processes %[3]d;
daemon off;
pid %[2]s/nginx.pid;
error_log stderr warn;
events { worker_connections 768; }
http {
    access_log off;
    client_body_temp_path %[2]s/body;
    proxy_temp_path       %[2]s/proxy;
    fastcgi_temp_path     %[2]s/fastcgi;
    uwsgi_temp_path       %[2]s/uwsgi;
    scgi_temp_path        %[2]s/scgi;
    include %[2]s/site.conf;
}
`

// Install writes nginx.conf and site.conf into dir, and returns the command that starts nginx.
func (n Nginx) Install(t *testing.T, dir string) (command []string) {
	t.Helper()
	if n.Program == "" {
		n.Program = Program(t, "nginx")
	}
	if os.Geteuid() == 0 {
		n.Head += "user root;" // only root can read a test's directory
	}
	main := filepath.Join(dir, "nginx.conf")
	err := errors.Join(
		os.MkdirAll(dir, 0o700),
		os.WriteFile(main, fmt.Appendf(nil, nginxMain, n.Head, dir, max(n.Workers, 1)), 0o600),
		os.WriteFile(filepath.Join(dir, "site.conf"), []byte(n.Site), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return []string{n.Program, "-e", "stderr", "-p", dir, "-c", main}
}
