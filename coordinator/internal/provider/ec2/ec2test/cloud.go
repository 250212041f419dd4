// SPDX-License-Identifier: Apache-2.0

package ec2test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/ec2"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// What requests must be signed with.
const (
	Region    = "us-east-1"
	AccessKey = "made-up-key"
	SecretKey = "made-up-secret"
)

// Fault is what goes wrong with one call. The zero value is none.
type Fault int

// Only after LoseAnswer has the call had its effect.
const (
	NoFault Fault = iota
	Throttle
	LoseRequest
	LoseAnswer
	Deny
)

// Instance is a copy of the state of an instance.
type Instance struct {
	ID, LaunchID, Type, Zone string
	Spot                     bool
	// UserData is in base64.
	UserData         string
	Tags, VolumeTags map[string]string
	// EndedAt is zero until it is terminated.
	StartedAt, EndedAt time.Time

	bootsAt             time.Time
	reasonCode, console string
}

// Cloud is one region of one account. Its fields are optional, and must not change during a call.
type Cloud struct {
	// These three are called one at a time, and must not call the Cloud. Refuse returns an error code or "".
	Fault    func(action string) Fault
	Refuse   func(instanceType, zone string, spot bool) string
	BootTime func() time.Duration
	// These may call the Cloud. OnBoot has a goroutine of its own.
	OnBoot, OnNotice, OnTerminate func(Instance)
	OnAnswer                      func(action, request string, status int, answer string)

	// VisibleAfter is how long other calls do not know of a new instance.
	VisibleAfter time.Duration
	// CPUQuota bounds the CPUs in each market. 0: no limit.
	CPUQuota int
	// IgnoreMinimum lets a fleet have fewer instances than its MinTargetCapacity.
	IgnoreMinimum bool
	PageSize      int
	// TemplateData is the XML within launchTemplateData.
	TemplateData string

	mu        sync.Mutex
	instances []*Instance
	fleets    map[string]fleet // by client token
	// ended are the instances of which OnTerminate has yet to hear.
	ended []Instance
}

// New returns a region in which everything succeeds at once.
func New() *Cloud {
	return &Cloud{
		PageSize: 1000, fleets: map[string]fleet{},
		TemplateData: element("imageId", "ami-x86_64") + element("instanceInitiatedShutdownBehavior", "terminate"),
	}
}

// Settings are those of a pool with machines of 2 and 4 CPUs, in both zones and markets.
func Settings() *volleyv1.Provider {
	return &volleyv1.Provider{Kind: &volleyv1.Provider_Ec2{Ec2: &volleyv1.Ec2Provider{
		Region: Region, LaunchTemplate: "workers", InstanceTypes: []string{"c6i"},
	}}}
}

// Serve points the AWS clients of this process and its children to a handler on loopback.
func Serve(t *testing.T, handler http.Handler) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"ENDPOINT_URL": server.URL, "ENDPOINT_URL_EC2": server.URL, "ENDPOINT_URL_PRICING": server.URL, "EC2_METADATA_DISABLED": "true",
		"ACCESS_KEY_ID": AccessKey, "SECRET_ACCESS_KEY": SecretKey, "SESSION_TOKEN": "",
		"PROFILE": "", "CONFIG_FILE": "/dev/null", "SHARED_CREDENTIALS_FILE": "/dev/null",
	} {
		t.Setenv("AWS_"+name, value)
	}
}

// NewProvider is ec2.New for a provider that calls c without a socket.
func (c *Cloud) NewProvider(cfg provider.Config) (provider.Provider, error) {
	return ec2.NewWithAWS(cfg, func(context.Context) (aws.Config, error) {
		return aws.Config{
			Region: Region, BaseEndpoint: new("http://127.0.0.1"), HTTPClient: c,
			Credentials: credentials.NewStaticCredentialsProvider(AccessKey, SecretKey, ""),
		}, nil
	})
}

// Do implements aws.HTTPClient.
func (c *Cloud) Do(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if err := c.answerRequest(w, r); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (c *Cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := c.answerRequest(w, r); err != nil {
		panic(http.ErrAbortHandler)
	}
}

func (c *Cloud) answerRequest(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err := errors.Join(err, r.Context().Err()); err != nil {
		return err
	}
	form, _ := url.ParseQuery(string(body))
	action, isPricing := strings.CutPrefix(r.Header.Get("X-Amz-Target"), "AWSPriceListService.")
	service := "pricing"
	if !isPricing {
		action, service = form.Get("Action"), "ec2"
	}
	result, fault := refuse("AuthFailure"), NoFault
	if isSigned(r, service, body) {
		result, fault = c.runAction(action, form, body)
	}
	if fault == LoseRequest || fault == LoseAnswer {
		return errors.New("connection reset by peer")
	}
	status, text := result.encode(action, isPricing)
	if c.OnAnswer != nil {
		c.OnAnswer(action, string(body), status, text)
	}
	w.WriteHeader(status)
	_, err = io.WriteString(w, text)
	return err
}

func (c *Cloud) runAction(action string, form url.Values, body []byte) (_ answer, fault Fault) {
	c.mu.Lock()
	defer c.unlockAndNotify()
	if c.Fault != nil {
		fault = c.Fault(action)
	}
	switch {
	case fault == Throttle, fault == LoseRequest:
		return refuse("RequestLimitExceeded"), fault
	case fault == Deny:
		return refuse("UnauthorizedOperation"), fault
	case form.Get("DryRun") == "true":
		return refuse("DryRunOperation"), fault
	case action == "GetProducts":
		return getProducts(c, body), fault
	}
	return runEC2Action(c, action, form), fault
}

func (c *Cloud) unlockAndNotify() {
	ended := c.ended
	c.ended = nil
	c.mu.Unlock()
	for _, i := range ended {
		if c.OnTerminate != nil {
			c.OnTerminate(i)
		}
	}
}

// Instances returns all that were ever started, the oldest first.
func (c *Cloud) Instances() (all []Instance) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range c.instances {
		all = append(all, *i)
	}
	return all
}

// Running returns the instances of a launch that are not terminated; for "", those of all.
func (c *Cloud) Running(launchID string) (running []Instance) {
	for _, i := range c.Instances() {
		if i.EndedAt.IsZero() && (launchID == "" || i.LaunchID == launchID) {
			running = append(running, i)
		}
	}
	return running
}

// ShutDown powers an instance off from within, after it has written console.
func (c *Cloud) ShutDown(id, console string) {
	c.mu.Lock()
	defer c.unlockAndNotify()
	c.findInstance(id).console = console
	c.terminateInstance(id, "Client.InstanceInitiatedShutdown")
}

// Reclaim gives an instance notice, and terminates it after that time.
func (c *Cloud) Reclaim(id string, notice time.Duration) {
	c.notifyIfRunning(id, c.OnNotice)
	time.AfterFunc(notice, func() {
		c.mu.Lock()
		defer c.unlockAndNotify()
		c.terminateInstance(id, "Server.SpotInstanceTermination")
	})
}

func (c *Cloud) notifyIfRunning(id string, hook func(Instance)) {
	c.mu.Lock()
	i := *c.findInstance(id)
	c.mu.Unlock()
	if hook != nil && i.EndedAt.IsZero() {
		hook(i)
	}
}

// The methods below need mu.

func (c *Cloud) startInstance(i Instance) string {
	i.ID, i.StartedAt = fmt.Sprintf("i-%017x", len(c.instances)+1), time.Now()
	i.bootsAt = i.StartedAt
	if c.BootTime != nil {
		i.bootsAt = i.StartedAt.Add(c.BootTime())
	}
	c.instances = append(c.instances, &i)
	if hook := c.OnBoot; hook != nil {
		time.AfterFunc(time.Until(i.bootsAt), func() { c.notifyIfRunning(i.ID, hook) })
	}
	return i.ID
}

func (c *Cloud) terminateInstance(id, reasonCode string) {
	if i := c.findInstance(id); i.EndedAt.IsZero() {
		i.EndedAt, i.reasonCode = time.Now(), reasonCode
		c.ended = append(c.ended, *i)
	}
}

func (c *Cloud) findInstance(id string) *Instance {
	for _, i := range c.instances {
		if i.ID == id {
			return i
		}
	}
	return nil
}

func (c *Cloud) isVisible(i *Instance) bool {
	return i != nil && time.Since(i.StartedAt) >= c.VisibleAfter && (i.EndedAt.IsZero() || time.Since(i.EndedAt) < time.Hour)
}
