//go:build linux && frontends

package frontends

import (
	"regexp"
	"strings"
	"testing"
)

// This file and those named after the caches install each cache with sites of its own, and then follow the guide.

// The guide lets the node and the cache's second listener listen here.
const (
	behindCacheAddress    = "127.0.0.1:8081"
	secondListenerAddress = "127.0.0.1:8082"
)

// secureSiteAddress is where nginx and Traffic Server accept HTTPS, if they have a certificate.
const secureSiteAddress = "127.0.0.1:8444"

// cacheSetup describes what all caches have in common: their customers, and the steps of the guide that apply.
type cacheSetup struct {
	withoutSubak bool // no step applies: this is the cache before
	setsClass    bool
	customers    []customer // the default is one customer with all hosts, whose origin is the machine's
	certificate  *certificate
}

// customer is a site of a cache.
type customer struct {
	domain string // its www. belongs to it too; "" stands for all hosts
	// plain is the address at which the origin accepts HTTP. If secure is set, caches that can verify TLS use that instead.
	plain, secure string
	originHost    string // the Host that the origin needs, which then gets no cookies either; "" is the visitor's
	onlyHTTPS     bool   // visitors cannot reach the site over HTTP
}

func (s cacheSetup) sites() []customer {
	if s.customers == nil {
		return []customer{{plain: originAddress}}
	}
	return s.customers
}

func (c customer) names() []string {
	if c.domain == "" {
		return []string{""}
	}
	return []string{c.domain, "www." + c.domain}
}

func (c customer) originURL() string {
	if c.secure != "" {
		return "https://" + c.secure
	}
	return "http://" + c.plain
}

// classLines returns the reference's lines that set the class.
func (s cacheSetup) classLines(t *testing.T, block int) string {
	if !s.setsClass {
		return ""
	}
	return blockOf(t, cachesReference, "Set the class", block)
}

func behindCache(name, title string, site proxy) frontend {
	flags := []string{"--listen", behindCacheAddress, "--backend", secondListenerAddress}
	f := frontend{name: name, title: title, initFlags: flags, edit: trustTheCache, proxy: site, withoutNode: fails, cost: 3}
	if _, isNginx := site.(nginxCacheSite); isNginx {
		f.withoutNode = asksOthers
	}
	return f
}

// trustTheCache adds the guide's line to the end of the file of subak init.
func trustTheCache(t *testing.T, file string) string {
	if start := blockOf(t, cachesGuide, "Start a node beside each cache", 0); !strings.Contains(start, "--listen "+behindCacheAddress+" --backend "+secondListenerAddress) {
		t.Fatalf("the guide has other addresses: %s", start)
	}
	file = regexp.MustCompile(`(?m)^    trusted_.*\n`).ReplaceAllString(file, "") // behind_cache has defaults for them
	return file + blockOf(t, cachesGuide, "Start a node beside each cache", 1)
}

// trustingAlso returns an edit that also adds the guide's trusted_peers, with another network.
func trustingAlso(network string) func(*testing.T, string) string {
	return func(t *testing.T, file string) string {
		line := codeAfter(t, cachesGuide, "If a balancer stands before the cache")[0]
		return trustTheCache(t, file) + "    " + replaceOnce(t, line, "10.0.1.0/24", network) + "\n"
	}
}
