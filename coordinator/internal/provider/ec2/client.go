// SPDX-License-Identifier: Apache-2.0

package ec2

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/volley-batch/volley/coordinator/internal/provider"
)

const (
	maxAttempts    = 4
	firstBackoff   = 200 * time.Millisecond
	attemptTimeout = 30 * time.Second
	maxAnswerBytes = 64 << 20
)

// client makes signed calls. All of them are safe to repeat.
type client struct {
	loadConfig func(context.Context) (aws.Config, error)
	// cached keeps temporary credentials. It is dropped when they fail, so that new keys are read.
	cached atomic.Pointer[aws.Config]
}

// service is where a request goes, and how it is signed.
type service struct {
	name, hostPrefix, region string
	header                   http.Header
}

func (s service) resolveEndpoint(cfg *aws.Config) string {
	regional := "https://" + s.hostPrefix + "." + s.region + ".amazonaws.com"
	if strings.HasPrefix(s.region, "cn-") {
		regional += ".cn"
	}
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_"+strings.ToUpper(s.name)), aws.ToString(cfg.BaseEndpoint), regional)
}

func (c *client) awsConfig(ctx context.Context) (*aws.Config, error) {
	if cfg := c.cached.Load(); cfg != nil {
		return cfg, nil
	}
	cfg, err := c.loadConfig(ctx)
	if err != nil {
		return nil, settingsError("read the coordinator's AWS configuration: %v", err)
	}
	if cfg.Region == "" {
		return nil, settingsError("the coordinator's AWS configuration has no region: give --region")
	}
	c.cached.Store(&cfg)
	return &cfg, nil
}

// callEC2 decodes the answer to an action into answer.
func (c *client) callEC2(ctx context.Context, action string, form url.Values, answer any) error {
	cfg, err := c.awsConfig(ctx)
	if err != nil {
		return err
	}
	form.Set("Action", action)
	form.Set("Version", "2016-11-15")
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}}
	body, err := c.postWithRetries(ctx, cfg, service{"ec2", "ec2", cfg.Region, header}, form.Encode())
	if err == nil {
		err = decodeAnswer(body, action+"Response", answer)
	}
	if err != nil {
		return fmt.Errorf("ec2:%s: %w", action, err)
	}
	return nil
}

// decodeAnswer checks the root element, or the page of a proxy would read as an empty list.
func decodeAnswer(body, root string, answer any) error {
	decoder := xml.NewDecoder(strings.NewReader(body))
	for {
		token, err := decoder.Token()
		if err != nil {
			return fmt.Errorf("the answer is no %s: %.80q", root, body)
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == root {
			return decoder.DecodeElement(answer, &start)
		}
	}
}

// listAll returns the items of all pages, for an action whose answer has one list.
func listAll[T any](ctx context.Context, c *client, action string, form url.Values) (all []T, err error) {
	for {
		var page struct {
			NextToken string `xml:"nextToken"`
			List      struct {
				Items []T `xml:"item"`
			} `xml:",any"`
		}
		if err := c.callEC2(ctx, action, form, &page); err != nil {
			return nil, err
		}
		all = append(all, page.List.Items...)
		if page.NextToken == "" {
			return all, nil
		}
		form.Set("NextToken", page.NextToken)
	}
}

func (c *client) postWithRetries(ctx context.Context, cfg *aws.Config, s service, body string) (string, error) {
	credentials, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		c.cached.Store(nil)
		// Not wrapped: the SDK's error can quote the output of a credential process.
		return "", errors.New("the coordinator has no valid AWS credentials: check with `aws sts get-caller-identity` as its user")
	}
	for attempt, backoff := 1, firstBackoff; ; attempt, backoff = attempt+1, 2*backoff {
		answer, err := postSigned(ctx, cfg, credentials, s, body)
		refusal, answered := errors.AsType[*apiError](err)
		if errors.Is(err, provider.ErrSettings) || answered && refusal.cause() == causeExpired {
			c.cached.Store(nil)
		}
		if err == nil || attempt == maxAttempts || answered && !refusal.isTransient() {
			return answer, err
		}
		select {
		case <-time.After(backoff/2 + rand.N(backoff)):
		case <-ctx.Done():
			return "", err
		}
	}
}

func postSigned(ctx context.Context, cfg *aws.Config, credentials aws.Credentials, s service, body string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.resolveEndpoint(cfg), strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header = s.header.Clone()
	digest := sha256.Sum256([]byte(body))
	if err := v4.NewSigner().SignHTTP(ctx, credentials, request, hex.EncodeToString(digest[:]), s.name, s.region, time.Now()); err != nil {
		return "", err
	}
	response, err := cfg.HTTPClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	if err == nil && response.StatusCode != http.StatusOK {
		err = parseError(response.StatusCode, answer)
	}
	return string(answer), err
}

// withList sets the members of a list, and returns form.
func withList(form url.Values, name string, values ...string) url.Values {
	for i, value := range values {
		form.Set(fmt.Sprintf("%s.%d", name, i+1), value)
	}
	return form
}

// withFilter adds a filter that any of the values passes, and returns form.
func withFilter(form url.Values, name string, values ...string) url.Values {
	for i := 1; ; i++ {
		if prefix := fmt.Sprintf("Filter.%d.", i); !form.Has(prefix + "Name") {
			form.Set(prefix+"Name", name)
			return withList(form, prefix+"Value", values...)
		}
	}
}
