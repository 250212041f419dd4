// SPDX-License-Identifier: Apache-2.0

package awsid

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// BlockReason returns AWS Batch's name for why a job would not start even if all other work ended, or "" if there
// is no such cause. Nextflow may terminate a job for MISCONFIGURATION, so a job that only waits for room, or for a
// node to come back, never has it.
func BlockReason(cause volleyv1.BlockCause) string {
	switch cause {
	case volleyv1.BlockCause_BLOCK_CAUSE_NO_NODES:
		return "CAPACITY:INSUFFICIENT_INSTANCE_CAPACITY"
	case volleyv1.BlockCause_BLOCK_CAUSE_POOL_LIMIT:
		return "MISCONFIGURATION:COMPUTE_ENVIRONMENT_MAX_RESOURCE"
	case volleyv1.BlockCause_BLOCK_CAUSE_NODE_SIZE:
		return "MISCONFIGURATION:JOB_RESOURCE_REQUIREMENT"
	case volleyv1.BlockCause_BLOCK_CAUSE_POOL_DISABLED:
		return "ACTION_REQUIRED"
	default:
		return ""
	}
}

// BlockCauses returns the cause for each of AWS Batch's names. Those without a cause cannot occur in Volley.
func BlockCauses() map[string]volleyv1.BlockCause {
	causes := map[string]volleyv1.BlockCause{
		"MISCONFIGURATION:EC2_INSTANCE_CONFIGURATION_UNSUPPORTED": volleyv1.BlockCause_BLOCK_CAUSE_UNSPECIFIED,
		"MISCONFIGURATION:SERVICE_ROLE_PERMISSIONS":               volleyv1.BlockCause_BLOCK_CAUSE_UNSPECIFIED,
	}
	for number := range volleyv1.BlockCause_name {
		if cause := volleyv1.BlockCause(number); BlockReason(cause) != "" {
			causes[BlockReason(cause)] = cause
		}
	}
	return causes
}
