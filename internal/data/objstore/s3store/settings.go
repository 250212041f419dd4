// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// Settings say how a server is reached. As JSON they are stored with jobs, and are a secret.
type Settings struct {
	// Without a key, requests are not signed.
	AccessKeyID     string `json:"accessKeyId,omitempty"`
	SecretAccessKey string `json:"secretAccessKey,omitempty"`
	SessionToken    string `json:"sessionToken,omitempty"`

	// IsOfWorker says, for errors, that the key is not that of a job's submitter.
	IsOfWorker bool `json:"isOfWorker,omitempty"`

	Region   string `json:"region,omitempty"`
	Endpoint string `json:"endpoint,omitempty"` // empty: AWS
	// AddressingStyle is path or virtual. With any other, the bucket is in the host name only at AWS: few other
	// servers have a name for every bucket.
	AddressingStyle    string `json:"addressingStyle,omitempty"`
	Accelerate         bool   `json:"accelerate,omitempty"`
	DualStack          bool   `json:"dualStack,omitempty"`
	RequesterPays      bool   `json:"requesterPays,omitempty"`
	NoResponseChecksum bool   `json:"noResponseChecksum,omitempty"`
	// CABundle is in PEM. Another process trusts it beside its own.
	CABundle string `json:"caBundle,omitempty"`
}

// s3SettingError is about a setting that no other service reads.
type s3SettingError string

func (e s3SettingError) Error() string { return string(e) }

// newSettings takes each setting but the key and the CAs from c, or else from the environment or the profile.
func newSettings(c Config, loaded aws.Config, profile map[string]string) (Settings, error) {
	o := s3.NewFromConfig(loaded).Options()
	payer := cmp.Or(os.Getenv("AWS_REQUEST_PAYER"), profile["s3.request_payer"], profile["request_payer"])
	s := Settings{
		Region:             o.Region,
		Endpoint:           cmp.Or(c.Endpoint, aws.ToString(o.BaseEndpoint)),
		AddressingStyle:    strings.ToLower(cmp.Or(c.AddressingStyle, profile["s3.addressing_style"])),
		Accelerate:         strings.EqualFold(profile["s3.use_accelerate_endpoint"], "true"),
		DualStack:          strings.EqualFold(profile["s3.use_dualstack_endpoint"], "true"),
		RequesterPays:      payer != "",
		NoResponseChecksum: o.ResponseChecksumValidation == aws.ResponseChecksumValidationWhenRequired,
	}
	switch {
	case !slices.Contains([]string{"", "auto", "path", "virtual"}, s.AddressingStyle):
		return s, s3SettingError(fmt.Sprintf("addressing_style is auto, path or virtual, and not %q", s.AddressingStyle))
	case payer != "" && !strings.EqualFold(payer, "requester"):
		return s, s3SettingError(fmt.Sprintf("AWS_REQUEST_PAYER or request_payer is requester or empty, and not %q", payer))
	}
	return s, nil
}

func (s *Settings) applyTo(o *s3.Options) {
	o.BaseEndpoint = nil
	o.UseAccelerate = s.Accelerate && s.Endpoint == ""
	o.UsePathStyle = s.AddressingStyle == "path" && !o.UseAccelerate
	if s.Endpoint != "" {
		// Not config.WithBaseEndpoint, which holds for all services (config v1.33.13, load_options.go):
		// the server would get the requests to STS and SSO, with their tokens.
		o.BaseEndpoint, o.UsePathStyle = &s.Endpoint, s.AddressingStyle != "virtual"
		o.EndpointOptions = s3.EndpointResolverOptions{} // the SDK would refuse FIPS and dual stack
	} else if s.DualStack {
		o.EndpointOptions.UseDualStackEndpoint = aws.DualStackEndpointStateEnabled
	}
	if s.RequesterPays {
		o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("X-Amz-Request-Payer", "requester"))
	}
	if s.NoResponseChecksum {
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	}
}
