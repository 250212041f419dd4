// SPDX-License-Identifier: Apache-2.0

package credential

import (
	"context"
	"slices"
	"strconv"

	"google.golang.org/grpc/metadata"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// companionKey does not begin with "volley-", so a coordinator passes it on to the one that leads.
const companionKey = "companion-lease"

// companionMethods are all that a companion may call for its owner.
var companionMethods = []string{
	volleyv1.ClusterService_GetServerInfo_FullMethodName,
	volleyv1.JobService_DescribeJobs_FullMethodName,
	volleyv1.FlowService_GetFlow_FullMethodName,
	volleyv1.JobService_ListResults_FullMethodName,
	volleyv1.JobService_SubmitJob_FullMethodName, // only to complete the job that it serves
	volleyv1.PartService_FollowParts_FullMethodName,
	volleyv1.PartService_ReleaseParts_FullMethodName, // only for the job that it serves
	volleyv1.OutputService_ReadOutput_FullMethodName,
	volleyv1.BlobService_FindMissingBlobs_FullMethodName,
	volleyv1.BlobService_PutBlob_FullMethodName,
	volleyv1.BlobService_PutBlobs_FullMethodName,
	volleyv1.BlobService_GetBlob_FullMethodName,
}

// CompanionMayCall takes the full name of a method.
func CompanionMayCall(method string) bool { return slices.Contains(companionMethods, method) }

// WithCompanionLease marks a worker's outgoing call as that of the companion which runs under a lease.
func WithCompanionLease(ctx context.Context, lease uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, companionKey, strconv.FormatUint(lease, 10))
}

// CompanionLease returns the lease that an incoming call is marked with.
func CompanionLease(ctx context.Context) (lease uint64, ok bool) {
	values := metadata.ValueFromIncomingContext(ctx, companionKey)
	if len(values) == 0 {
		return 0, false
	}
	lease, _ = strconv.ParseUint(values[0], 10, 64) // else it is the number of no lease
	return lease, true
}
