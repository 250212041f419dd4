// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// answerSTS answers GetCallerIdentity, the only action of STS that clients of AWS Batch need.
func answerSTS(r *http.Request, body []byte, call *Call, key *volleyv1.AwsKey, requestID string) ([]byte, error) {
	form, _ := url.ParseQuery(string(body)) // what is malformed has no action
	if action := cmp.Or(form.Get("Action"), r.URL.Query().Get("Action")); action != "GetCallerIdentity" {
		return nil, &Error{Status: http.StatusBadRequest, Code: "InvalidAction", Message: fmt.Sprintf(
			"Volley does not support the action %q of STS, only GetCallerIdentity: use the key of `volley aws env` without a role", text.Clip(action, 200))}
	}
	return xmlf(`<GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">`+
		`<GetCallerIdentityResult><Arn>%s</Arn><UserId>%s</UserId><Account>%s</Account></GetCallerIdentityResult>`+
		`<ResponseMetadata><RequestId>%s</RequestId></ResponseMetadata></GetCallerIdentityResponse>`,
		"arn:"+call.Partition()+":iam::"+call.Account+":user/"+key.GetUser(), key.GetId(), call.Account, requestID), nil
}
