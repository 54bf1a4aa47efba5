//go:build linux && frontends

package frontends

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// A CDN's customers have four kinds of origin. Each origin has an address of its own, and tells what it has seen.

type originKind int

const (
	byAddress     originKind = iota // it has the domain's certificate, and none for its address
	sharedHosting                   // Apache, which checks SNI and sends 103
	bucket                          // it needs its own Host
	localAdmin                      // nginx, which takes the visitor from X-Forwarded-For
	originKinds
)

const (
	bucketHost = "bucket.storage.example"
	// downloadSlices exceeds the number of requests that a large page has.
	downloadSlices, sliceBytes = 200, 64 << 10
)

// certificate has the paths of the files of a certificate for all domains.
type certificate struct{ file, keyFile string }

// customerBase is a number of domains, which are spread over a number of origins.
type customerBase struct {
	customers   []customer
	origins     int
	certificate *certificate
}

func domainName(i int) string { return fmt.Sprintf("site%d.cdn.example", i) }

func kindOf(origin int) originKind { return originKind(origin) % originKinds }

func originHost(origin int) string { return fmt.Sprint("127.0.2.", origin+1) }

func newCustomerBase(t *testing.T, domains, origins int) *customerBase {
	names := []string{"*.cdn.example"}
	for i := range originKinds {
		names = append(names, "www."+domainName(int(i)))
	}
	files := fleet.NewMachine(t, "certificates", nil)
	cert, key := rig.NewCertificate(names...)
	n := &customerBase{origins: origins, certificate: &certificate{files.Write(t, "cert.pem", string(cert)), files.Write(t, "key.pem", string(key))}}
	for i := range domains {
		n.customers = append(n.customers, n.customer(i))
	}
	return n
}

func (n *customerBase) customer(i int) customer {
	origin := i % n.origins
	c := customer{domain: domainName(i), plain: originHost(origin) + ":9080"}
	switch kindOf(origin) {
	case byAddress, sharedHosting:
		c.secure = originHost(origin) + ":9443"
	case bucket:
		c.originHost = bucketHost
	case localAdmin:
	}
	return c
}

func (n *customerBase) setup() cacheSetup {
	return cacheSetup{customers: n.customers, certificate: n.certificate}
}

// startOrigins starts all origins on a machine. It returns the servers of those that the test itself runs.
func (n *customerBase) startOrigins(t *testing.T, m *machine) (servers map[int]*http.Server) {
	pair, err := tls.LoadX509KeyPair(n.certificate.file, n.certificate.keyFile)
	must(t, err)
	servers = map[int]*http.Server{}
	var apache, nginxServers string
	for i := range n.origins {
		switch kindOf(i) {
		case byAddress, bucket:
			servers[i] = m.Serve(t, originHost(i)+":9080", &tellingOrigin{i, &m.cluster.origin})
			listener, err := m.host.Listen("tcp", originHost(i)+":9443")
			must(t, err)
			go servers[i].Serve(tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{pair}}))
		case sharedHosting:
			apache += n.apacheHosts(i)
		case localAdmin:
			nginxServers += fmt.Sprintf(localAdminServer, originHost(i), i)
		}
	}
	m.Write(t, "apache/page", "a shared host's page\n")
	m.MustRun(t, "chmod", "a+rx", path.Dir(m.Dir), m.Dir, "apache", "apache/page")
	file := m.Write(t, "apache/httpd.conf", fmt.Sprintf(apacheFile, m.Path("apache"), n.certificate.file, n.certificate.keyFile)+apache)
	m.StartServer(t, originHost(int(sharedHosting))+":9443", operator.Program(t, "apache2"), "-DFOREGROUND", "-f", file)
	m.StartServer(t, originHost(int(localAdmin))+":9080", operator.Nginx{Site: nginxServers}.Install(t, m.Path("origins"))...)
	return servers
}

const localAdminServer = `server {
    listen %s:9080;
    set_real_ip_from 127.0.0.1;
    real_ip_header X-Forwarded-For;
    default_type text/plain;
    add_header Cache-Control no-store always;
    location / { return 200 "origin %d saw $remote_addr $http_host $request_uri\n"; }
    location ~ /admin$ { allow 127.0.0.1; deny all; try_files "" /; }
}
`

const apacheFile = `ServerRoot /usr/lib/apache2
LoadModule mpm_event_module modules/mod_mpm_event.so
LoadModule authz_core_module modules/mod_authz_core.so
LoadModule alias_module modules/mod_alias.so
LoadModule headers_module modules/mod_headers.so
LoadModule ssl_module modules/mod_ssl.so
LoadModule http2_module modules/mod_http2.so
ServerName hosting.example
User nobody
Group nogroup
PidFile %[1]s/httpd.pid
ErrorLog %[1]s/error.log
StartServers 1
AliasMatch ^/ %[1]s/page
Protocols h2 http/1.1
H2EarlyHints on
H2PushResource /style.css
SSLCertificateFile %[2]s
SSLCertificateKeyFile %[3]s
SSLStrictSNIVHostCheck on
Header always set Cache-Control no-store
Header always set X-Seen "expr=%%{SERVER_NAME} %%{SSL:SSL_TLS_SNI} %%{THE_REQUEST} %%{HTTP:Host} %%{HTTP:X-Forwarded-For}"
`

func (n *customerBase) apacheHosts(origin int) string {
	text := fmt.Sprintf("Listen %[1]s:9080\nListen %[1]s:9443\n", originHost(origin))
	for i := origin; i < len(n.customers); i += n.origins {
		text += fmt.Sprintf("<VirtualHost %s:9443>\nServerName %s\nServerAlias www.%[2]s\nSSLEngine on\n</VirtualHost>\n", originHost(origin), domainName(i))
	}
	return text
}

// locationHeader has the Location with which a tellingOrigin responds.
const locationHeader = "X-Location"

// tellingOrigin responds with all that it has seen of a request. The last part of the path selects other responses.
type tellingOrigin struct {
	number   int
	arrivals *origin
}

func (o *tellingOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if kindOf(o.number) == bucket && r.Host != bucketHost {
		http.Error(w, "no such bucket", http.StatusNotFound)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	if location := r.Header.Get(locationHeader); location != "" {
		w.Header().Set("Location", location)
	}
	o.arrivals.ServeHTTP(w, r)
	switch path.Base(r.URL.Path) {
	case "socket":
		echoOverUpgrade(w, r)
		return
	case "declines":
		declineUpgradeAndStayOpen(w)
		return
	case "events":
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("X-Accel-Buffering", "no")
		fmt.Fprint(w, "data: first\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		return
	case "download":
		w.Header().Set("Cache-Control", "max-age=600")
		http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(download()))
		return
	case "stored":
		w.Header().Set("Cache-Control", "max-age=600")
	case "pragma":
		w.Header().Del("Cache-Control")
		w.Header().Set("Pragma", "no-cache")
		w.Header().Set("Expires", "Fri, 01 Jan 2100 00:00:00 GMT")
	case "cookie":
		w.Header().Set("Set-Cookie", "a=1; Path=/")
	case "redirects":
		w.Header().Set("Cache-Control", "max-age=600")
		http.Redirect(w, r, "http://"+r.Host+"/target/stored", http.StatusFound)
		return
	case "assembled":
		fmt.Fprint(w, `<p><esi:include src="/part"/></p>`)
		return
	case "missing":
		w.Header().Del("Cache-Control")
		w.WriteHeader(http.StatusNotFound)
	case "peer":
		peer, _, _ := strings.Cut(r.RemoteAddr, ":")
		fmt.Fprintln(w, "from", peer)
	case "relayed":
		w.Header().Set("Via", "1.1 own")
	}
	o.tell(w, r)
}

func (o *tellingOrigin) tell(w io.Writer, r *http.Request) {
	body := sha256.New()
	size, _ := io.Copy(body, r.Body)
	fmt.Fprintf(w, "origin %d saw %s %s %s at %s, with %d bytes %x\n", o.number, r.Method, r.RequestURI, r.Proto, r.Host, size, body.Sum(nil))
	if r.TLS != nil {
		fmt.Fprintln(w, "SNI:", r.TLS.ServerName)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		value := strings.Join(r.Header[name], ", ")
		switch name {
		case "Connection", "Expect": // each hop may handle these itself
		case "Via", "X-Varnish": // they identify a process or a request
			fmt.Fprintf(w, "%s: %d entries\n", name, strings.Count(value, ",")+1)
		default:
			fmt.Fprintf(w, "%s: %s\n", name, value)
		}
	}
}

func download() string {
	var text strings.Builder
	for i := range downloadSlices {
		text.WriteString(strings.Repeat(fmt.Sprintf("%08d", i), sliceBytes/8))
	}
	return text.String()
}

func echoOverUpgrade(w http.ResponseWriter, r *http.Request) {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") || !strings.EqualFold(r.Header.Get("Connection"), "upgrade") {
		http.Error(w, "no upgrade", http.StatusUpgradeRequired)
		return
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
	_, _ = io.Copy(conn, buffered)
}

// declineUpgradeAndStayOpen ignores Connection: close, and answers all further requests of the connection.
func declineUpgradeAndStayOpen(w http.ResponseWriter) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	for err == nil {
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nCache-Control: no-store\r\nContent-Length: 8\r\n\r\ndeclined")
		_, err = http.ReadRequest(buffered.Reader)
	}
}
