// SPDX-License-Identifier: Apache-2.0

package api

import (
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/notify"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/job/tags"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CheckSettingRequest returns the error with which any coordinator refuses a request that stores a definition, queue, pool,
// limit, share policy, record or tags, whatever its state. It is for dry runs. For other requests it returns nil.
func CheckSettingRequest(req proto.Message) (err error) {
	switch r := req.(type) {
	case *volleyv1.RegisterDefinitionRequest:
		_, err = jobspec.CheckDefinition(r.GetDefinition())
	case *volleyv1.PutQueueRequest:
		_, err = checkedQueue(r.GetQueue())
	case *volleyv1.PutPoolRequest:
		_, err = checkedPool(r.GetPool())
	case *volleyv1.PutLimitRequest:
		_, err = checkLimit(r.GetLimit())
	case *volleyv1.PutSharePolicyRequest:
		err = checkSharePolicy(r.GetPolicy())
	case *volleyv1.PutAwsRecordRequest:
		err = checkAwsRecord(r.GetRecord())
	case *volleyv1.PutScheduleRequest:
		err = checkSchedule(r.GetSchedule())
	case *volleyv1.PutReceiverRequest:
		err = notify.CheckReceiver(r.GetReceiver())
	case *volleyv1.ChangeTagsRequest:
		if err = tags.Check(r.GetAdd()); err != nil {
			err = request.Invalid("%v", err)
		}
	}
	return err
}
