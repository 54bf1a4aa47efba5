package frontends

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/bare"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// These cases measure the CPU time of a cache miss, in all processes of the cache and in the node.
// The origin forbids storing its responses. Storing would add the same time to every side, which
// would lower each ratio by an amount that depends on the disk.

// missGoal is the most that a miss may cost with a second listener, as a multiple of its cost when
// the node connects to the origin itself.
const missGoal = 1.3

// missRoute is a way for a cache's misses to reach the origin.
type missRoute struct {
	id, name string
	start    func(*missSite) (server, error)
}

// cacheRoutes has the routes that every cache is measured with.
type cacheRoutes struct {
	id, name                   string
	returned, forwarded, alone func(*missSite) (server, error)
}

func (b *Bench) missCases() []measure.Case {
	withChecks := b.missCase(cacheRoutes{"nginx", "nginx", nginxReturned, nginxForwarded, nginxAlone},
		missRoute{"lua", "check by Lua", nginxCheckingByLua}, missRoute{"subrequest", "check by auth_request", nginxCheckingBySubrequest})
	return []measure.Case{
		withChecks,
		b.missCase(cacheRoutes{"varnish", "Varnish", varnishReturned, varnishForwarded, varnishAlone}),
		b.missCase(cacheRoutes{"trafficserver", "Traffic Server", trafficServerReturned, trafficServerForwarded, trafficServerAlone}),
	}
}

// missCase compares the guide's recipe with a node that connects to the origin itself, with the
// cache alone, and with further routes.
func (b *Bench) missCase(c cacheRoutes, more ...missRoute) measure.Case {
	const forwardedSide, aloneSide = 1, 2
	id := "misses/" + c.id
	expectations := []measure.Expectation{
		atMost(id, "a miss at "+c.name+": CPU with the second listener, beside a node that connects to the origin", measure.CPU, missGoal),
		{ID: id + "-alone", What: "beside the cache alone", Metric: measure.CPU, Other: aloneSide, Sense: measure.NoBound},
	}
	routes := []missRoute{{name: "second listener", start: c.returned}, {name: "node to origin", start: c.forwarded}, {name: "cache alone", start: c.alone}}
	for _, route := range more {
		expectations = append(expectations, measure.Expectation{
			ID: id + "-" + route.id, What: "a " + route.name + " in a second server, beside that node",
			Metric: measure.CPU, Side: len(routes), Other: forwardedSide, Sense: measure.NoBound,
		})
		routes = append(routes, route)
	}
	var contenders []contender
	for _, route := range routes {
		contenders = append(contenders, contender{route.name, route.open})
	}
	result := b.frontendCase(id, fmt.Sprintf("%s: one small GET that misses its cache, %d connections", c.name, httpConns), missTarget(), expectations, contenders...)
	result.Batches = max(result.Batches/2, 1) // about twice as many sides as usual
	return result
}

// missTarget gives each request its own URL, because a cache makes requests for one URL wait for each other.
func missTarget() drive.Target {
	const serial = "00000000"
	t := proxyTarget()
	t.Request = request("/items?id=" + serial)
	t.Vary = bytes.Index(t.Request, []byte(serial))
	return t
}

// missSite is one cache with its node, while they are set up.
type missSite struct {
	*harness
	ctx context.Context // of the call to open, which the value does not outlive
	dir string
	// These are the addresses of the cache's two listeners, and of the node's.
	addr, secondAddr, nodeAddr string
	edge                       *server      // the node, or nil
	secondProcess              *rig.Process // the cache's process for its second listener, or nil
}

// serialHeader differs between any two responses of the origin.
const serialHeader = "X-Serial"

// open starts the route's processes, and returns when requests reach the origin.
func (route missRoute) open(ctx context.Context, r *harness) (server, error) {
	if r.backend == "" {
		origin, err := nginx.launch(ctx, r, fmt.Sprintf("server { listen SITE; add_header Cache-Control no-store; add_header %s $connection.$connection_requests; return 200 %s; }",
			serialHeader, strings.Repeat("x", bare.SmallResponse)), true)
		if err != nil {
			return server{}, err
		}
		r.backend = origin.addr
	}
	ports, err1 := rig.FreePorts(host, 3)
	dir, err2 := os.MkdirTemp(r.rig.Dir, "")
	if err := errors.Join(err1, err2); err != nil {
		return server{}, err
	}
	site := &missSite{harness: r, ctx: ctx, dir: dir, addr: ports[0], secondAddr: ports[1], nodeAddr: ports[2]}
	s, err := route.start(site)
	if err != nil {
		return s, err
	}
	s.beside = site.edge
	var first string
	if err := s.process.Await(ctx, "a response of the origin", func() bool { first = serialAt(ctx, s.addr); return first != "" }); err != nil {
		return s, err
	}
	if serialAt(ctx, s.addr) == first {
		return s, errors.New("the cache has stored the response, so the requests would be hits")
	}
	if s.children, err = childrenOf(s.process.PID()); err == nil && site.secondProcess != nil {
		var others []int
		others, err = childrenOf(site.secondProcess.PID())
		s.children = append(append(s.children, site.secondProcess.PID()), others...)
	}
	return s, err
}

// serialAt requests the page, and returns the origin's serial number, or "" after a failure.
func serialAt(ctx context.Context, addr string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+proxyPath, nil)
	if err != nil {
		return ""
	}
	req.Host, req.Close = domain, true
	res, err := (&http.Client{Timeout: timeout, Transport: &http.Transport{}}).Do(req)
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	return res.Header.Get(serialHeader)
}

// childrenOf returns the processes that a process has started from its main thread.
func childrenOf(pid int) (children []int, _ error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	for field := range strings.FieldsSeq(string(text)) {
		var child int
		_, failed := fmt.Sscan(field, &child)
		children, err = append(children, child), cmp.Or(err, failed)
	}
	return children, err
}

// startReturningNode starts the node of the guide, whose backend is the cache's second listener.
func (s *missSite) startReturningNode() error {
	return s.startNode(func(file string) string { return file + "    behind_cache: true\n" }, "--backend", s.secondAddr)
}

// startForwardingNode starts a node that trusts the cache, and connects to the origin itself.
func (s *missSite) startForwardingNode() error {
	const lines = "    trusted_hops: auto\n    trusted_peers: [127.0.0.1/32]\n    response_timeout: 24h\n"
	return s.startNode(func(file string) string { return file + lines }, "--backend", s.backend)
}

// startNode runs the files of subak init --job edge, after an edit, with a cap that admits all requests.
func (s *missSite) startNode(edit func(file string) string, flags ...string) error {
	ports, err1 := rig.FreePorts(host, 2)
	_, err2 := s.write("domains.csv", fmt.Sprintf("%s,%d/s\n", domain, unreachedLimit))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	_, err1 = s.subak(append([]string{"init", "--job", "edge", "--yes", "--listen", s.nodeAddr, "--admin-listen", ports[0], "--gossip-listen", ports[1]}, flags...)...)
	n, err2 := s.rig.Node("subak", ports[0], timeout)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	n.File = filepath.Join(s.dir, "subak.yaml")
	text, err := os.ReadFile(n.File)
	if err := cmp.Or(err, n.Configure(edit(string(text)))); err != nil {
		return err
	}
	node, err := s.launchNode(s.ctx, n, s.nodeAddr)
	s.edge = &node
	return err
}

// subak runs a command in the site's directory, and returns its output.
func (s *missSite) subak(args ...string) (string, error) {
	var messages strings.Builder
	c := exec.CommandContext(s.ctx, s.bench.Node, args...)
	c.Dir, c.Env, c.Stderr = s.dir, rig.CleanEnv(), &messages
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("subak %s: %w\n%s", args[0], err, &messages)
	}
	return string(out), nil
}

// saveSnippet writes the output of subak snippet to a file, and returns its path.
func (s *missSite) saveSnippet(name string, args ...string) (string, error) {
	text, err := s.subak(append([]string{"snippet"}, args...)...)
	if err != nil {
		return "", err
	}
	return s.write(name, text)
}

func (s *missSite) write(name, text string) (path string, _ error) {
	path = filepath.Join(s.dir, name)
	return path, os.WriteFile(path, []byte(text), 0o600)
}

// guideBlock returns the code block of the guide to caches that contains some text, with this
// site's addresses. The benchmark thus measures the lines that a reader copies.
func (s *missSite) guideBlock(with string) (string, error) {
	const guide = "docs/guides/caches.md"
	text, err := os.ReadFile(filepath.Join(s.bench.Repo, guide))
	if err != nil {
		return "", err
	}
	for i, part := range strings.Split(string(text), "```") {
		if _, code, _ := strings.Cut(part, "\n"); i%2 == 1 && strings.Contains(code, with) {
			return strings.NewReplacer("127.0.0.1:8081", s.nodeAddr, ":8082", ":"+portOf(s.secondAddr), "example.com", domain).Replace(code), nil
		}
	}
	return "", fmt.Errorf("%s has no code with %q", guide, with)
}

// startCache runs a program on the servers' cores, as the cache at the site's address.
func (s *missSite) startCache(name string, args ...string) (server, error) {
	program, err := findProgram(name)
	if err != nil {
		return server{}, err
	}
	process, err := s.rig.Start(s.bench.launch(name, s.bench.Place.Server, program, args...))
	return server{process: process, addr: s.addr}, err
}

func portOf(addr string) string { return strings.TrimPrefix(addr, host+":") }
