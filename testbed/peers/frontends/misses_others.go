package frontends

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// writeVCL writes a file with one backend, and then the given lines.
func (s *missSite) writeVCL(backend, lines string) (string, error) {
	return s.write("default.vcl", fmt.Sprintf("vcl 4.1;\nbackend example { .host = %q; .port = %q; }\n%s", host, portOf(backend), lines))
}

// startVarnish runs a varnishd with that file.
func (s *missSite) startVarnish(name string, flags ...string) (server, error) {
	return s.startCache("varnishd", append([]string{
		"-F", "-j", "none", "-n", filepath.Join(s.dir, name), "-f", filepath.Join(s.dir, "default.vcl"), "-s", "malloc,64m",
		"-p", "vcl_path=" + s.dir, "-p", "timeout_idle=3600",
	}, flags...)...)
}

func (s *missSite) startPlainVarnish(backend string) (server, error) {
	if _, err := s.writeVCL(backend, ""); err != nil {
		return server{}, err
	}
	return s.startVarnish("varnish", "-a", s.addr)
}

func varnishAlone(s *missSite) (server, error) { return s.startPlainVarnish(s.backend) }

func varnishForwarded(s *missSite) (server, error) {
	if err := s.startForwardingNode(); err != nil {
		return server{}, err
	}
	return s.startPlainVarnish(s.nodeAddr)
}

func varnishReturned(s *missSite) (server, error) {
	if err := s.startReturningNode(); err != nil {
		return server{}, err
	}
	include, err1 := s.guideBlock(`include "subak.vcl";`)
	file, err2 := s.writeVCL(s.backend, include)
	_, err3 := s.saveSnippet("subak.vcl", "varnish", "subak.yaml", "--from", file, "--threads", "10000")
	if err := errors.Join(err1, err2, err3); err != nil {
		return server{}, err
	}
	second, err := s.startVarnish("origins", "-i", "origins", "-a", "origins="+s.secondAddr, "-p", "http_max_hdr=256", "-p", "http_req_hdr_len=32k")
	if err != nil {
		return server{}, err
	}
	s.secondProcess = second.process
	return s.startVarnish("varnish", "-a", s.addr)
}

const trafficServerLayout = `prefix: /usr
exec_prefix: /usr
bindir: /usr/bin
sbindir: /usr/sbin
libdir: /usr/lib/trafficserver
libexecdir: /usr/lib/trafficserver/modules
includedir: /usr/include
sysconfdir: %[1]s
datadir: %[1]s
localstatedir: %[1]s
runtimedir: %[1]s
logdir: %[1]s
cachedir: %[1]s
`

const trafficServerRecords = `CONFIG proxy.config.http.server_ports STRING %s:ip-in=127.0.0.1 %s:ip-in=127.0.0.1
CONFIG proxy.config.admin.user_id STRING #-1
CONFIG proxy.config.http.wait_for_cache INT 2
CONFIG proxy.config.log.logging_enabled INT 0
CONFIG proxy.config.crash_log_helper STRING NULL
CONFIG proxy.config.exec_thread.autoconfig INT 0
CONFIG proxy.config.exec_thread.limit INT 1
CONFIG proxy.config.exec_thread.affinity INT 0
CONFIG proxy.config.url_remap.pristine_host_hdr INT 1
`

// configureTrafficServer gives Traffic Server one thread for requests, and the given remap.config and plugin.config.
func (s *missSite) configureTrafficServer(remap, plugins string) error {
	for name, text := range map[string]string{
		"records.config": fmt.Sprintf(trafficServerRecords, portOf(s.addr), portOf(s.secondAddr)),
		"storage.config": s.dir + " 256M\n",
		"ip_allow.yaml":  "ip_allow: [{apply: in, ip_addrs: 127.0.0.1, action: allow, methods: ALL}]\n",
		"remap.config":   remap,
		"plugin.config":  plugins,
		"runroot.yaml":   fmt.Sprintf(trafficServerLayout, s.dir),
	} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (s *missSite) startTrafficServer(remap, plugins string) (server, error) {
	if err := s.configureTrafficServer(remap, plugins); err != nil {
		return server{}, err
	}
	return s.startCache("traffic_server", "--run-root="+filepath.Join(s.dir, "runroot.yaml"))
}

func trafficServerAlone(s *missSite) (server, error) {
	return s.startTrafficServer(fmt.Sprintf("map http://%s/ http://%s/\n", domain, s.backend), "")
}

func trafficServerForwarded(s *missSite) (server, error) {
	if err := s.startForwardingNode(); err != nil {
		return server{}, err
	}
	return s.startTrafficServer(fmt.Sprintf("map http://%s/ http://%s/\n", domain, s.nodeAddr), "")
}

func trafficServerReturned(s *missSite) (server, error) {
	if err := s.startReturningNode(); err != nil {
		return server{}, err
	}
	rules, err1 := s.guideBlock("map_with_recv_port")
	rules += fmt.Sprintf("map http://%s/ http://%s/\n", domain, s.backend)
	const plugins = "tslua.so subak.lua\n"
	err2 := s.configureTrafficServer(rules, plugins)
	_, err3 := s.saveSnippet("subak.lua", "trafficserver", "subak.yaml", "--from", s.dir)
	if err := errors.Join(err1, err2, err3); err != nil {
		return server{}, err
	}
	return s.startTrafficServer(rules, plugins)
}
