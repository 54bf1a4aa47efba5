//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// These tests apply each recipe that concerns PHP to Debian's WordPress, with MariaDB and PHP-FPM.

const wordPressFiles = "/usr/share/wordpress"

// wordPressSettings keeps WordPress from calling other hosts.
const wordPressSettings = `<?php
define('DB_NAME', 'blog');
define('DB_USER', 'root');
define('DB_PASSWORD', '');
define('DB_HOST', 'localhost:%s/database.sock');
define('WP_HOME', 'http://example.com');
define('WP_SITEURL', WP_HOME);
define('WP_DEFAULT_THEME', 'twentytwentyone');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
`

// wordPressContent has a post with a password, a draft, and the first post, which takes comments.
const wordPressContent = `<?php
(new mysqli('localhost', 'root', '', '', 0, 'database.sock'))->query('CREATE DATABASE blog');
define('WP_INSTALLING', true);
$_SERVER['HTTP_HOST'] = 'example.com';
function wp_new_blog_notification() {}
require 'root.php';
require ABSPATH . 'wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
wp_install('Blog', 'admin', 'admin@example.com', true, '', 'secret');
$GLOBALS['wp_rewrite']->set_permalink_structure('/%postname%/');
flush_rewrite_rules();
wp_insert_post(['post_title' => 'Protected', 'post_content' => 'For friends only', 'post_password' => 'open', 'post_status' => 'publish']);
wp_insert_post(['post_title' => 'Private', 'post_content' => 'For the editor only', 'post_status' => 'private', 'post_author' => 1]);
`

// wordPressPlugin lets the same comment be sent to two sites, and lets caches store the pages that are not personal.
const wordPressPlugin = `<?php
add_filter('duplicate_comment_id', '__return_false');
add_filter('wp_is_comment_flood', '__return_false', 99);
add_filter('comment_post_redirect', fn() => home_url('/hello-world/'));
add_filter('notify_moderator', '__return_false');
add_filter('wp_headers', fn($headers) => $headers + ['Cache-Control' => $_COOKIE ? 'private' : 'max-age=600']);
`

const phpPool = `[global]
error_log = /dev/stderr
[www]
listen = %[1]s/php.sock
pm = static
pm.max_children = 4
php_admin_value[auto_prepend_file] = %[1]s/root.php
`

// wordPress is one installation, which all machines of a test reach through its Unix socket.
type wordPress struct{ root, socket string }

func startWordPress(t *testing.T, m *machine) wordPress {
	entries, err := os.ReadDir(wordPressFiles)
	if err != nil {
		operator.Lacks(t, "wordpress")
	}
	w := wordPress{root: m.Path("www"), socket: m.Path("php.sock")}
	m.Write(t, "www/wp-config.php", fmt.Sprintf(wordPressSettings, m.Dir))
	m.Write(t, "www/wp-content/mu-plugins/test.php", wordPressPlugin)
	must(t, os.Symlink(wordPressFiles+"/wp-content/themes", w.root+"/wp-content/themes"))
	for _, e := range entries {
		if e.Name() != "wp-config.php" && e.Name() != "wp-content" {
			must(t, os.Symlink(filepath.Join(wordPressFiles, e.Name()), filepath.Join(w.root, e.Name())))
		}
	}
	m.Write(t, "root.php", fmt.Sprintf("<?php define('ABSPATH', '%s/');", w.root))

	m.mustRun(t, "mariadb-install-db --no-defaults --datadir=$PWD/database --auth-root-authentication-method=normal --skip-test-db --force")
	socket := m.Path("database.sock")
	m.StartServer(t, socket, operator.Program(t, "mariadbd"), "--no-defaults", "--user=root", "--skip-networking", "--datadir="+m.Dir+"/database", "--socket="+socket)
	m.mustRun(t, "php "+m.Write(t, "install.php", wordPressContent))
	pool := m.Write(t, "php.conf", fmt.Sprintf(phpPool, m.Dir))
	m.StartServer(t, w.socket, phpFPM(t), "--nodaemonize", "--allow-to-run-as-root", "--fpm-config", pool)
	return w
}

// phpFPM returns the path of the program, whose name has PHP's version.
func phpFPM(t *testing.T) string {
	found, _ := filepath.Glob("/usr/sbin/php-fpm*")
	if found == nil {
		operator.Lacks(t, "php-fpm")
	}
	return found[0]
}

// placed replaces the paths of a block of the manual.
func (w wordPress) placed(block string) string {
	return strings.NewReplacer("/var/www/html", w.root, "/run/php/php-fpm.sock", w.socket, "fastcgi.conf", "/etc/nginx/fastcgi.conf").Replace(block)
}

// locations returns the usual rules of a WordPress site.
func (w wordPress) locations() string {
	return w.placed(`root /var/www/html;
location / { try_files $uri /index.php?$args; }
location ~ \.php$ { try_files $uri =404; include fastcgi.conf; fastcgi_pass unix:/run/php/php-fpm.sock; }`)
}

// nginxSiteFile is an nginx whose http block has the given text, and the snippet if it is limited.
type nginxSiteFile struct {
	nginx
	text    string
	limited bool
}

func (n nginxSiteFile) install(t *testing.T, m *machine) []string {
	text := strings.NewReplacer("listen 80;", "listen "+siteAddress+";", "/var/cache/nginx", m.Dir, "/run/subak-nginx", m.Dir+"/run").Replace(n.text)
	if !n.limited {
		return n.command(t, m, "", text)
	}
	module := m.writeModule(t, "nginx")
	m.Write(t, "snippets/subak.conf", m.snippet(t, "nginx", "--module", module, "--behind-cache"))
	return n.command(t, m, operator.NginxLua(""), m.snippet(t, "nginx", "--module", module)+text)
}

func wordPressVisits() []pageVisit {
	const friends, editors, address = "For friends only", "For the editor only", "carol@example.org"
	const comment = "comment_post_ID=1&author=Carol&email=" + address + "&comment=Hello&wp-comment-cookies-consent=yes"
	return []pageVisit{
		{url: "/", status: 200, has: "Hello world!"},
		{url: "/wp-includes/css/dashicons.min.css", status: 200},
		{url: "/no-such-post/", status: 404},
		{url: "/?p=1", status: 301},
		{who: "friend", url: "/wp-login.php?action=postpass", headers: []string{"Referer: http://example.com/protected/"}, form: "post_password=open", status: 302},
		{who: "friend", url: "/protected/", status: 200, has: friends},
		{url: "/protected/", status: 200, lacks: friends},
		{who: "friend", url: "/protected/", status: 200, has: friends},
		{who: "commenter", url: "/wp-comments-post.php", form: comment, status: 302},
		{who: "commenter", url: "/hello-world/", status: 200, has: address},
		{url: "/hello-world/", status: 200, lacks: address},
		{who: "editor", url: "/wp-login.php", form: "log=admin&pwd=secret", status: 302},
		{who: "editor", url: "/private/", status: 200, has: editors},
		{url: "/private/", status: 404, lacks: editors},
		{url: "/sample-page/", headers: []string{"Cookie: large=" + strings.Repeat("x", 6000)}, status: 200},
	}
}

// wordPressCaches have the usual rules for WordPress: visitors with one of its cookies bypass the cache.
func wordPressCaches(setup cacheSetup) []frontend {
	const personal = "wordpress_|wp-postpass|comment_author"
	return []frontend{
		withProxy("nginx-cache", nginxCacheSite{
			cacheSetup: setup, http: "map $http_cookie $private { ~" + personal + " 1; }\n",
			location: "proxy_http_version 1.1; proxy_set_header Host $host; proxy_cache_bypass $private; proxy_no_cache $private;",
		}),
		withProxy("varnish", varnishSite{cacheSetup: setup, subroutines: `sub vcl_recv { if (req.http.Cookie !~ "` + personal + `") { unset req.http.Cookie; } }`}),
		withProxy("trafficserver", trafficServerSite{cacheSetup: setup, rules: "cond %{REMAP_PSEUDO_HOOK}\ncond %{CLIENT-HEADER:Cookie} /" + personal + "/\nset-config proxy.config.http.cache.http 0\n"}),
	}
}

// The names are TestWordPressRespondsAsBefore/RECIPE.
func TestWordPressRespondsAsBefore(t *testing.T) {
	shared := newComputer(t)
	w := startWordPress(t, startCluster(t, shared, frontendNamed("subak"), 1, policy{limit: 20}).machines[0])
	start := func(t *testing.T, site nginxSiteFile) *cluster {
		site.nginx = nginx{workers: 1}
		c := newCluster(t, shared, withProxy("nginx-1", site), 1, policy{limit: 20})
		c.launch(t)
		c.machines[0].fetch(t, visitorOf("example.com"), "/")
		return c
	}

	t.Run("fastcgi", func(t *testing.T) {
		const server = "server { listen 80; root %s;\n%s }"
		before := start(t, nginxSiteFile{text: fmt.Sprintf(server, w.root, strings.TrimPrefix(w.locations(), "root "+w.root+";"))})
		after := start(t, nginxSiteFile{text: fmt.Sprintf(server, w.root, w.placed(blockOf(t, nginxGuide, "PHP", 0))), limited: true})
		wantSameResponses(t, before.machines[0], after.machines[0], wordPressVisits())
	})
	t.Run("fastcgi_cache", func(t *testing.T) {
		if beforeExample, _, _ := strings.Cut(readFile(t, nginxGuide), "fastcgi_pass unix:"); !strings.Contains(beforeExample, "nginx.md#fastcgi-with-a-cache") {
			t.Error("the guide must send a site with fastcgi_cache to its recipe, before it shows the one for PHP")
		}
		before := start(t, nginxSiteFile{text: w.placed(blockOf(t, nginxReference, "FastCGI with a cache", 0))})
		after := start(t, nginxSiteFile{text: w.placed(blockOf(t, nginxReference, "FastCGI with a cache", 1)), limited: true})
		wantSameResponses(t, before.machines[0], after.machines[0], wordPressVisits())
		wantHomePageInAFlood(t, after)
	})
	for i, f := range wordPressCaches(cacheSetup{}) {
		t.Run(f.name, func(t *testing.T) {
			before := startCluster(t, shared, wordPressCaches(cacheSetup{withoutSubak: true})[i], 1, policy{limit: 20}).machines[0]
			after := startCluster(t, shared, f, 1, policy{limit: 20}).machines[0]
			before.startOrigin(t, w.locations())
			after.startOrigin(t, w.locations())
			wantSameResponses(t, before, after, wordPressVisits())
			wantHomePageInAFlood(t, after.cluster)
		})
	}
}

func wantHomePageInAFlood(t *testing.T, c *cluster) {
	r := &run{cluster: c}
	flood := r.steady(visitorOf("example.com"), 4*c.policy.limit, measured)
	for _, req := range flood {
		req.url = "/wp-links-opml.php?link_cat=" + req.path
	}
	home := r.steady(visitorOf("example.com"), 5, measured).at("/")
	r.sendSpread(t)
	wantAll(t, "the cached home page", home, http.StatusOK)
	if refused := flood.where(func(req *request) bool { return req.status == http.StatusTooManyRequests }); len(refused) < len(flood)/2 {
		t.Errorf("want most of the flood refused: %s", flood)
	}
}
