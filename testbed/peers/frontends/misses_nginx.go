package frontends

import (
	"errors"
	"strings"
)

// On every route, nginx keeps its connections to the origin or the node open.

// nginxOwnLines are those of a site's location that stay with Subak.
const nginxOwnLines = nginxCache + `proxy_set_header Host $host;
proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
proxy_set_header X-Forwarded-Proto $scheme;
`

const nginxCacheKey = "proxy_cache_key $scheme://$host$request_uri;\n"

// startNginx runs a site with the given lines in http and in its location.
func (s *missSite) startNginx(inHTTP, inLocation string) (server, error) {
	site := "\nserver { listen SITE; server_name " + domain + "; location / {\n" + nginxOwnLines + inLocation + "} }"
	return nginx.run(s.harness, nginxCacheZone+inHTTP+site, false)
}

func nginxAlone(s *missSite) (server, error) { return s.startNginx("", nginxCacheKey+nginxForward) }

func nginxForwarded(s *missSite) (server, error) {
	if err := s.startForwardingNode(); err != nil {
		return server{}, err
	}
	return s.startNginx("upstream subak { server "+s.nodeAddr+"; keepalive 64; }", nginxCacheKey+`proxy_pass http://subak; proxy_set_header Connection "";`)
}

func nginxReturned(s *missSite) (server, error) {
	if err := s.startReturningNode(); err != nil {
		return server{}, err
	}
	origin, err1 := s.guideBlock("location @subak_")
	location, err2 := s.guideBlock("proxy_pass http://subak_")
	origins, err3 := s.write("subak-origins.conf", strings.Replace(origin, "https://192.0.2.7", "http://origin", 1))
	main, err4 := s.write("nginx.conf", "http { server { location / {\n"+nginxOwnLines+location+"} } }")
	forLocation, err5 := s.saveSnippet("subak-site.conf", "nginx", "subak.yaml", "--behind-cache")
	forHTTP, err6 := s.subak("snippet", "nginx", "subak.yaml", "--from", main)
	if err := errors.Join(err1, err2, err3, err4, err5, err6); err != nil {
		return server{}, err
	}
	paths := strings.NewReplacer("subak-origins.conf", origins, "subak-site.conf", forLocation)
	return s.startNginx(paths.Replace(forHTTP), nginxCacheKey+paths.Replace(location))
}

func nginxCheckingByLua(s *missSite) (server, error) {
	module, err := s.saveSnippet("module.lua", "nginx", "--lua")
	if err != nil {
		return server{}, err
	}
	return s.startNginxChecking(func(file string) string { return file }, "--module", module)
}

func nginxCheckingBySubrequest(s *missSite) (server, error) {
	const checks = "check: {enabled: true, refusal_status: 403}\n    trusted_hops: 1\n    trusted_peers: [127.0.0.1/32]"
	return s.startNginxChecking(func(file string) string { return strings.Replace(file, "quota: {enabled: true}", checks, 1) })
}

// startNginxChecking follows the first lines of subak snippet nginx --behind-cache, for a node that
// only decides. Those lines open a connection to the second server for each request.
func (s *missSite) startNginxChecking(edit func(string) string, flags ...string) (server, error) {
	if err := s.startNode(edit, "--proxy", "nginx"); err != nil {
		return server{}, err
	}
	args := append([]string{"nginx", "subak.yaml", "--fallback", s.bench.Scale.fallback()}, flags...)
	forHTTP, err1 := s.saveSnippet("http.conf", args...)
	text, err2 := s.subak(append([]string{"snippet", "--behind-cache"}, args...)...)
	forServer, err3 := s.write("server.conf", text)
	if err := errors.Join(err1, err2, err3); err != nil {
		return server{}, err
	}
	added := strings.NewReplacer("snippets/subak.conf", forServer, "/run/", s.dir+"/", "127.0.0.1:9000", "origin").Replace(linesToAdd(text))
	second, location, _ := strings.Cut(added, "\n}\n")
	return s.startNginx("include "+forHTTP+";\n"+second+"\n}", nginxCacheKey+"proxy_set_header Subak-Request $subak_request;\n"+location)
}
