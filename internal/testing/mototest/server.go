// SPDX-License-Identifier: Apache-2.0

package mototest

import (
	_ "embed" // for the requirements and the script
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

const (
	// Region is the one in Environ.
	Region = "us-east-1"
	// ImageID is an Ubuntu for x86_64 of moto's catalogue. It stands for every AMI.
	ImageID = "ami-785db401"
	// QuotaVCPUs is the value of every quota.
	QuotaVCPUs = 256
)

//go:embed leftovers.py
var leftoversScript string

// Interceptor answers a call itself, or has pass write the account's answer. Calls come concurrently.
type Interceptor func(w http.ResponseWriter, call Call, pass func(http.ResponseWriter))

// Server is an account.
type Server struct {
	URL string
	// Env has the endpoint, the region and made-up keys, as NAME=VALUE.
	Env []string

	python      string
	groups      placementGroups
	moto        *url.URL
	interceptor atomic.Pointer[Interceptor]
}

// Environ returns the variables that send all clients of AWS to an endpoint.
func Environ(endpoint string) []string {
	return []string{
		"AWS_ENDPOINT_URL=" + endpoint, "AWS_REGION=" + Region, "AWS_DEFAULT_REGION=" + Region,
		"AWS_ACCESS_KEY_ID=made-up", "AWS_SECRET_ACCESS_KEY=made-up",
	}
}

// findPython returns the interpreter of the environment that `make moto` installs.
func findPython(t testing.TB) string {
	t.Helper()
	envtest.RefuseQuickTier(t, "moto")
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatalf("find the module: %v", err)
	}
	dir := filepath.Join(filepath.Dir(string(goMod)), ".bin", "moto")
	if _, err := os.Stat(filepath.Join(dir, "installed")); err != nil {
		envtest.Missing(t, "moto is missing: run `make moto`")
	}
	return filepath.Join(dir, "bin", "python")
}

// pythonEnviron lets Python keep bytecode, or each script would compile boto3 again.
func pythonEnviron() []string { return append(os.Environ(), "PYTHONDONTWRITEBYTECODE=") }

// Start runs moto until the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{python: findPython(t), moto: &url.URL{Scheme: "http", Host: porttest.Addr(t)}}
	moto := exec.Command(s.python, "-m", "moto.server", "-H", s.moto.Hostname(), "-p", s.moto.Port())
	moto.Env = pythonEnviron()
	if err := moto.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = moto.Process.Kill(), moto.Wait() })
	waittest.Until(t, "moto listens", func() bool {
		conn, err := net.Dial("tcp", s.moto.Host)
		if err == nil {
			_ = conn.Close() // nothing was written
		}
		return err == nil
	})
	s.Leftovers(t) // moto loads a service at its first call, which can take longer than a client waits
	proxy := httptest.NewServer(http.HandlerFunc(s.serveCall))
	t.Cleanup(proxy.Close)
	s.URL, s.Env = proxy.URL, Environ(proxy.URL)
	return s
}

// Intercept gives all further calls to f, or again straight to the account if f is nil.
func (s *Server) Intercept(f Interceptor) { s.interceptor.Store(&f) }

func (s *Server) serveCall(w http.ResponseWriter, r *http.Request) {
	call := ReadCall(r)
	pass := func(w http.ResponseWriter) {
		switch call.Permission {
		case "ssm:GetParameter":
			fmt.Fprintf(w, `{"Parameter": {"Value": %q}}`, ImageID)
		case "servicequotas:GetServiceQuota":
			fmt.Fprintf(w, `{"Quota": {"Value": %d.0}}`, QuotaVCPUs)
		case "pricing:GetProducts":
			fmt.Fprint(w, listPrices(call.Body))
		case "ec2:CreatePlacementGroup", "ec2:DeletePlacementGroup", "ec2:DescribePlacementGroups":
			s.groups.answerCall(w, call)
		default:
			httputil.NewSingleHostReverseProxy(s.moto).ServeHTTP(w, r)
		}
	}
	if f := s.interceptor.Load(); f != nil && *f != nil {
		(*f)(w, call, pass)
		return
	}
	pass(w)
}

// listPrices makes an Nxlarge cost N dollars an hour, and any other size one dollar.
func listPrices(request []byte) string {
	var input struct {
		Filters []struct{ Field, Value string }
	}
	_ = json.Unmarshal(request, &input) // a bad request gets no prices
	var products []string
	for _, filter := range input.Filters {
		if filter.Field != "instanceType" {
			continue
		}
		for name := range strings.SplitSeq(filter.Value, ",") {
			_, size, _ := strings.Cut(name, ".")
			dollars, _ := strconv.Atoi(strings.TrimSuffix(size, "xlarge"))
			products = append(products, strconv.Quote(fmt.Sprintf(`{"product": {"attributes": {"instanceType": %q}},
				"terms": {"OnDemand": {"a": {"priceDimensions": {"a": {"pricePerUnit": {"USD": "%d"}}}}}}}`, name, max(1, dollars))))
		}
	}
	return `{"PriceList": [` + strings.Join(products, ",") + "]}"
}

// RunPython runs a script that may use boto3, past the proxy, and returns its output.
func (s *Server) RunPython(t testing.TB, script string, args ...string) string {
	t.Helper()
	cmd := waittest.Command(t, s.python, append([]string{"-c", script}, args...)...)
	cmd.Env = append(pythonEnviron(), Environ(s.moto.String())...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// Leftovers returns "KIND NAME" for each resource that a new account would not have, in Region and in moreRegions.
func (s *Server) Leftovers(t testing.TB, moreRegions ...string) []string {
	t.Helper()
	left := strings.FieldsFunc(s.RunPython(t, leftoversScript, append([]string{Region}, moreRegions...)...), func(r rune) bool { return r == '\n' })
	return append(left, s.groups.listLeftovers()...)
}
