package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/config"
)

func (p *program) snippetCommand() *cobra.Command {
	var o snippet.Options
	var files []string
	var lua bool
	var credentials string
	proxies := slices.Concat(snippet.Proxies(), snippet.Caches())
	cmd := &cobra.Command{
		Use:   "snippet " + strings.Join(proxies, "|") + " [FILE...]",
		Short: "Generate the configuration that connects a proxy to a node",
		Long: `Print the configuration that connects a proxy to a node, based on the addresses, rules,
budgets and classes in the node's file. The output's first lines explain how to include it.

nginx and HAProxy decide locally, from quotas that the node assigns. This requires
quota: {enabled: true} on the node's listener, and a new snippet whenever the rules change.
Caddy and Traefik query the node for each request. So does nginx, without Lua, for a listener
that has check but no quotas. Envoy does either, depending on
quota.enabled in the node's "envoy" section.

While its node is down, a proxy asks the nodes in gossip.seeds. For that, this command derives
a certificate from the gossip key, and writes it to a file that the snippet loads. If no node
responds within 5 s, the proxy refuses the request.

Varnish, Traffic Server and nginx's cache send their misses through a listener that has
behind_cache: true. This command reads the cache's configuration. If a line of it would lose
its effect, the command fails, and prints what to write instead.`,
		Example: `  subak snippet nginx /etc/subak/subak.yaml > /etc/nginx/conf.d/subak.conf
  subak snippet nginx /etc/subak/subak.yaml --behind-cache > /etc/nginx/snippets/subak.conf
  subak snippet haproxy subak.yaml --into /etc/haproxy/haproxy.cfg
  subak snippet varnish subak.yaml --into /etc/varnish/subak.vcl
  subak snippet nginx subak.yaml --fallback origin/confirmed=pass
  subak snippet nginx --lua > nginx.lua`,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return proxies, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveDefault
		},
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				args[0] = strings.ToLower(args[0]) // accept the spelling "HAProxy"
			}
			if len(args) == 0 || !slices.Contains(proxies, args[0]) {
				return fmt.Errorf("name a proxy first: %s", strings.Join(proxies, ", "))
			}
			files = p.files(args[1:])
			switch {
			case (lua || o.Module != "") && snippet.Module(args[0]) == "":
				return fmt.Errorf("%s needs no Lua module", args[0])
			case lua && o.Into.Path != "":
				return fmt.Errorf("--lua prints the module, which does not go into %s", o.Into.Path)
			case !lua && len(files) == 0:
				return p.needsFiles(nil, args[1:])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if lua {
				return p.printSnippet(snippet.Snippet{Text: snippet.Module(args[0]), Warnings: []string{}})
			}
			cfg, err := config.LoadShared(files, p.env, cmd.Flags())
			if err != nil {
				return err
			}
			forCache := snippet.IsForCache(args[0], cfg, o)
			if err := readInto(&o.Into, forCache); err != nil {
				return err
			}
			if snippet.AsksOtherNodes(args[0], cfg, o) {
				if o.Cluster, err = clusterFor(cmd.Context(), args[0], cfg, credentials, files[0]); err != nil {
					return err
				}
			}
			if args[0] == "varnish" && !cmd.Flags().Changed("threads") {
				if o.Threads, err = varnishThreads(cmd.Context()); err != nil {
					return err
				}
			}
			s, err := writeSnippet(args[0], cfg, o)
			if err != nil {
				return err
			}
			if err := saveCredential(args[0], &s); err != nil {
				return err
			}
			switch {
			case o.Into.Path == "":
				return p.printSnippet(s)
			case forCache:
				return p.replaceGenerated(o.Into.Path, s)
			}
			return p.saveInto(o.Into, s)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Frontend, "door", "", "`NAME` of the listener or Envoy frontend, if several are suitable")
	f.StringVar(&o.Domain, "domain", "", "`NAME` of Envoy's domain, if the frontend has several")
	f.StringVar(&o.Address, "address", "", "`IP:PORT` at which the proxy reaches the node (default: the listen address)")
	f.StringArrayVar(&o.Fallback, "fallback", nil, "`POLICY` while no node responds: refuse or pass; with quotas also BUDGET/CLASS=POLICY (default: refuse)")
	f.StringVar(&credentials, "credentials", "", "`DIR` for the certificate with which the proxy asks other nodes (default: that of the node's file; for /etc/subak, the proxy's in /etc)")
	f.StringVar(&o.Module, "module", "", "`PATH` from which the proxy loads the Lua module (default: the installed one)")
	f.StringVar(&o.Into.Path, "into", "", "a cache's generated `FILE`, which is replaced only on success; or HAProxy's own, which gets the snippet in each backend or frontend that has the line \"# subak\"")
	f.StringVar(&o.From, "from", "", "`PATH` of the cache's configuration (default: /etc/nginx/nginx.conf, /etc/varnish/default.vcl, or the directory /etc/trafficserver)")
	f.IntVar(&o.Threads, "threads", 0, "Varnish's thread_pools times its thread_pool_max, as a number `N` (default: ask varnishadm)")
	f.BoolVar(&o.Server, "server", false, "print the second file of nginx with forward-auth, which belongs in each server block")
	f.BoolVar(&o.BehindCache, "behind-cache", false, "print the second file of nginx: with behind_cache, the lines for each location, and otherwise those for a second server")
	f.BoolVar(&lua, "lua", false, "print the Lua module of nginx or HAProxy instead")
	hideInShortHelp(cmd, "credentials")
	hideInShortHelp(cmd, "from")
	hideInShortHelp(cmd, "threads")
	hideInShortHelp(cmd, "server") // new sites use --behind-cache
	p.withFields(cmd)
	return p.withJSON(cmd)
}

// writeSnippet generates a proxy's configuration. It also warns if the Lua module is missing or
// outdated, which nginx -t does not detect.
func writeSnippet(proxy string, cfg *config.Config, o snippet.Options) (s snippet.Snippet, err error) {
	if o.Module == "" {
		o.Module = installedModule(proxy)
	}
	if o.Module, err = filepath.Abs(o.Module); err != nil {
		return s, err
	}
	s, err = snippet.Write(proxy, cfg, o)
	if have, _ := os.ReadFile(o.Module); s.Lua && string(have) != snippet.Module(proxy) {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s is missing or of another version; save the output of `subak snippet %s --lua` there, or name its place with --module", o.Module, proxy))
	}
	return s, err
}

// installedModule returns the path of a proxy's Lua module: under this executable's installation
// prefix if the file exists there, and otherwise where the OS packages install it.
func installedModule(proxy string) string {
	if self, err := os.Executable(); err == nil {
		path := filepath.Join(filepath.Dir(self), "../share/subak", proxy+".lua")
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return "/usr/share/subak/" + proxy + ".lua"
}

func (p *program) printSnippet(s snippet.Snippet) error {
	if p.json {
		return printJSON(p.out, s)
	}
	p.warn(s.Warnings...)
	_, err := fmt.Fprint(p.out, s.Text)
	return err
}
