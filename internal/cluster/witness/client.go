package witness

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

const (
	// accountDir is where the kubelet mounts the service account.
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

	callTimeout = 10 * time.Second
	responseMax = 32 << 20 // bytes; a page of pods with large annotations
)

// Client calls the Kubernetes API server of the cluster in which this process's pod runs.
type Client struct {
	server    string // host:port
	dir       string // directory of the service account's files
	namespace string
	pod       string
	name      string // name of both the ConfigMap and the Secret
	transport Transport
}

// Transport carries the calls to the API server, as [http.Transport] does.
type Transport interface {
	http.RoundTripper
	CloseIdleConnections()
}

// Open returns a client for the witness of the named Subak cluster. It makes no request, and reads
// only the environment and the files of the pod's service account.
func Open(cluster string) (*Client, error) {
	c, err := open(cluster, accountDir, os.Getenv)
	if err != nil {
		return nil, fmt.Errorf("membership.without_majority: witness: %w", err)
	}
	return c, nil
}

// OpenPod returns a client without a witness ConfigMap. It supports only [Client.Siblings] and
// [Client.OutOfService].
func OpenPod(getenv func(string) string) (*Client, error) { return open("", accountDir, getenv) }

// OpenVia returns a client for a simulated pod. dir must contain its service account's token file.
func OpenVia(transport Transport, cluster, pod, dir string) *Client {
	return &Client{server: "kubernetes", dir: dir, namespace: "default", pod: pod, name: ObjectName(cluster), transport: transport}
}

func open(cluster, dir string, getenv func(string) string) (*Client, error) {
	host, port := getenv("KUBERNETES_SERVICE_HOST"), getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("this is not a Kubernetes pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; fix: elsewhere, choose regroup or refuse")
	}
	c := &Client{server: net.JoinHostPort(host, port), dir: dir, name: ObjectName(cluster)}
	token, errToken := c.file("token")
	namespace, errNamespace := c.file("namespace")
	authority, errAuthority := c.file("ca.crt")
	if err := cmp.Or(errToken, errNamespace, errAuthority); err != nil {
		return nil, err
	}
	c.namespace, c.pod = namespace, podOf(token)
	if c.pod == "" {
		return nil, fmt.Errorf("%s/token names no pod; fix: let the kubelet mount the token, instead of a Secret", dir)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(authority)) {
		return nil, fmt.Errorf("%s/ca.crt has no certificate", dir)
	}
	// Use no proxy and follow no redirects, so that the token goes only to the API server. Use
	// HTTP/1.1, where a call that times out closes its connection, so that the next call can reach
	// another API server.
	c.transport = &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		DialContext:     (&net.Dialer{Timeout: callTimeout}).DialContext, TLSHandshakeTimeout: callTimeout,
		IdleConnTimeout: 30 * time.Second,
	}
	return c, nil
}

// Pod is the name of the pod in which this process runs.
func (c *Client) Pod() string { return c.pod }

// Close closes the idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

func (c *Client) file(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(c.dir, name))
	if err != nil {
		return "", fmt.Errorf("reading the pod's service account: %w; fix: set automountServiceAccountToken: true in the pod", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// podOf returns the pod to which a service account token is bound, or "". The host name is not
// used, because it may differ from the pod's name.
func podOf(token string) string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return ""
	}
	var claims struct {
		Kubernetes struct {
			Pod metadata `json:"pod"`
		} `json:"kubernetes.io"`
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(text, &claims) != nil {
		return ""
	}
	return claims.Kubernetes.Pod.Name
}

// call is one request to the API server.
type call struct {
	verb           string // the RBAC verb, for error messages
	method         string
	resource, name string
	query          url.Values
	body           any    // a JSON merge patch
	metadataKind   string // if set, requests only the metadata, as an object of this kind
}

func (c *Client) do(ctx context.Context, call call, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, err := c.request(ctx, call)
	if err != nil {
		return err
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("the Kubernetes API at %s does not answer: %w; fix: if it runs, allow this pod's traffic to it", c.server, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, responseMax))
	if response.StatusCode != http.StatusOK {
		return c.refusal(call, response.StatusCode, text)
	}
	if err == nil {
		err = json.Unmarshal(text, answer)
	}
	if err != nil {
		return fmt.Errorf("reading the Kubernetes API's answer to %s %s: %w", call.verb, call.resource, err)
	}
	return nil
}

func (c *Client) request(ctx context.Context, call call) (*http.Request, error) {
	token, err := c.file("token") // read every time, because the kubelet replaces it about once an hour
	if err != nil {
		return nil, err
	}
	var body []byte
	if call.body != nil {
		if body, err = json.Marshal(call.body); err != nil {
			return nil, err
		}
	}
	address := url.URL{Scheme: "https", Host: c.server, Path: path.Join("/api/v1/namespaces", c.namespace, call.resource, call.name), RawQuery: call.query.Encode()}
	request, err := http.NewRequestWithContext(ctx, call.method, address.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	accept := "application/json"
	if call.metadataKind != "" {
		accept = "application/json;as=" + call.metadataKind + ";g=meta.k8s.io;v=v1," + accept
	}
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Accept": {accept}, "User-Agent": {"subak"}}
	if body != nil {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return request, nil
}

// refusal converts a response other than 200 into an error that suggests a fix.
func (c *Client) refusal(call call, code int, text []byte) error {
	var status struct {
		Message string `json:"message"`
	}
	_ = json.Unmarshal(text, &status) // a proxy may respond in another format
	description := fmt.Sprintf("%d %.300s", code, cmp.Or(status.Message, http.StatusText(code)))
	switch {
	case code == http.StatusConflict && call.body != nil:
		return ErrChanged
	case code == http.StatusUnauthorized:
		return fmt.Errorf("the Kubernetes API refuses this pod's token (%s), as it does once the pod or its service account is deleted; fix: replace the pod", description)
	case code == http.StatusForbidden:
		return denial{fmt.Errorf("the Kubernetes API answers %s; fix: bind a Role to the pod's service account that allows %s on %s in namespace %s", description, call.verb, path.Join(call.resource, call.name), c.namespace)}
	case code == http.StatusNotFound && call.resource == "secrets":
		return denial{fmt.Errorf("%s does not exist; fix: run helm upgrade, or kubectl -n %s create secret generic %s", c.Snapshot(), c.namespace, c.name)}
	case code == http.StatusNotFound && call.name != "":
		return denial{fmt.Errorf("%s does not exist; fix: run helm upgrade, or kubectl -n %s create configmap %s --from-literal=selector=LABELS with the labels of this cluster's pods", c.object(), c.namespace, c.name)}
	}
	return fmt.Errorf("the Kubernetes API answers %s %s with %s", call.verb, call.resource, description)
}
