// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/batch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatchlogs"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sdk has the clients of the real Go SDK for the HTTP endpoint of a harness. They read no file and no variable.
type sdk struct {
	config aws.Config
	batch  *batch.Client
	logs   *cloudwatchlogs.Client
}

// newSDK returns clients with a new key of a user and role, such as "ann" and "submitter".
func newSDK(h *harness, user, role string) *sdk {
	h.t.Helper()
	r, err := h.client.Aws().CreateKey(h.t.Context(), &volleyv1.AwsKey{User: user, Role: role})
	if err != nil {
		h.t.Fatal(err)
	}
	return newSDKWithKey(h, r.GetKey().GetId(), r.GetSecret())
}

func newSDKWithKey(h *harness, id, secret string) *sdk {
	transport := &http.Transport{}
	h.t.Cleanup(transport.CloseIdleConnections)
	config := aws.Config{
		Region: testRegion, BaseEndpoint: aws.String(h.server.HTTPURL()), HTTPClient: &http.Client{Transport: transport},
		Credentials: credentials.NewStaticCredentialsProvider(id, secret, ""),
	}
	return &sdk{config: config, batch: batch.NewFromConfig(config), logs: cloudwatchlogs.NewFromConfig(config)}
}
