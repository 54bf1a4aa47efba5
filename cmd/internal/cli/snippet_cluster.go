package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/config"
)

// clusterFor returns the nodes that a proxy asks while its own is down. dir is the value of --credentials,
// and file is the node's configuration.
func clusterFor(ctx context.Context, proxy string, cfg *config.Config, dir, file string) (c snippet.Cluster, err error) {
	if cfg.Cluster.Single || len(cfg.Gossip.Seeds) == 0 {
		return c, nil
	}
	secrets, err := (&config.Config{Gossip: cfg.Gossip}).Secrets() // the tokens are not needed, and may be unreadable
	if err != nil {
		return c, fmt.Errorf("the proxy's certificate comes from the gossip key, so run this as a user who can read that key: %w", err)
	}
	if len(secrets.Keys) == 0 {
		return c, nil
	}
	c.Key, c.Nodes = secrets.Keys[0], ownLast(cfg.Gossip.Seeds, func(seed string) bool { return isOwnSeed(ctx, seed, &cfg.Gossip) })
	if proxy == "nginx" { // it would not start while one name is unknown
		if c.Nodes = resolved(ctx, c.Nodes); len(c.Nodes) == 0 {
			return c, errors.New("no name in gossip.seeds has an address, so nginx could ask no other node; run this where those names resolve")
		}
	}
	if dir == "" {
		if dir, err = credentialsDir(proxy, file); err != nil {
			return c, err
		}
	}
	c.Dir, err = filepath.Abs(dir)
	return c, err
}

// ownLast begins after the machine's own node, so that the proxies of a cluster turn to different nodes. That
// node stays in the list, because the snippet may be copied to other machines.
func ownLast(seeds []string, isOwn func(string) bool) []string {
	after := slices.IndexFunc(seeds, isOwn) + 1
	return slices.Concat(seeds[after:], seeds[:after])
}

func isOwnSeed(ctx context.Context, seed string, g *config.Gossip) bool {
	local, _ := net.InterfaceAddrs() // without them, the order is that of the file
	return seed == g.Advertise || slices.ContainsFunc(lookUp(ctx, seed), func(at netip.AddrPort) bool {
		return at.Port() == g.Listen.Port() && slices.ContainsFunc(local, func(a net.Addr) bool { return strings.HasPrefix(a.String(), at.Addr().String()+"/") })
	})
}

// resolved returns one address of each seed, and then their other addresses.
func resolved(ctx context.Context, seeds []string) (addresses []string) {
	var others []string
	for _, seed := range seeds {
		for i, at := range lookUp(ctx, seed) {
			if i == 0 {
				addresses = append(addresses, at.String())
			} else {
				others = append(others, at.String())
			}
		}
	}
	return append(addresses, others...)
}

// lookUp returns nothing for an unknown name, such as that of a machine that is gone.
func lookUp(ctx context.Context, seed string) (all []netip.AddrPort) {
	host, text, _ := net.SplitHostPort(seed) // the configuration is validated
	port, _ := strconv.ParseUint(text, 10, 16)
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	slices.SortFunc(found, netip.Addr.Compare)
	for _, a := range found {
		all = append(all, netip.AddrPortFrom(a.Unmap(), uint16(port)))
	}
	return all
}

// credentialsDir is that of the node's file. But only the node may enter the packages' /etc/subak.
func credentialsDir(proxy, file string) (string, error) {
	dir, err := filepath.Abs(filepath.Dir(file))
	if dir != "/etc/subak" {
		return dir, err
	}
	if _, err := os.Stat("/etc/" + proxy); err != nil {
		return "", fmt.Errorf("name a directory that %s can read with --credentials, for its certificate: %w", proxy, err)
	}
	return "/etc/" + proxy, nil
}

// saveCredential writes a file that its owner can read, and also the group that has the proxy's name. The packages of
// Caddy, Traefik and Envoy run them in such a group, and nginx and HAProxy read their files as root.
func saveCredential(proxy string, s *snippet.Snippet) error {
	f := s.Credential
	if f.Path == "" {
		return nil
	}
	if have, _ := os.ReadFile(f.Path); string(have) != f.Text {
		if err := atomicfile.Replace(atomicfile.File{Path: f.Path, Data: []byte(f.Text)}); err != nil {
			return fmt.Errorf("write the proxy's certificate, or name another directory with --credentials: %w", err)
		}
	}
	if group, err := user.LookupGroup(proxy); err == nil {
		s.Warnings = append(s.Warnings, shareWithGroup(f.Path, group)...)
	}
	return nil
}

// shareWithGroup lets a group read the file. Only root may give a file to any group, and the proxy may just as well
// start as the file's owner, so a failure is a warning.
func shareWithGroup(path string, group *user.Group) (warnings []string) {
	if id, _ := strconv.Atoi(group.Gid); os.Chown(path, -1, id) != nil || os.Chmod(path, 0o640) != nil {
		return []string{fmt.Sprintf("only you and root can read %s; if %s starts as another user, run this command again as root", path, group.Name)}
	}
	return nil
}
