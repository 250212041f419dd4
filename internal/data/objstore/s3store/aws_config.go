// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// LoadAWSConfig reads the environment and the profile for other services than S3, so that a profile works for all alike.
// If region is empty and none is configured, the result has no region.
func LoadAWSConfig(ctx context.Context, region string) (aws.Config, error) {
	loaded, _, err := loadSettings(ctx, Config{Region: region, Stall: time.Minute}, readSharedFiles(), nil)
	if cmp.Or(region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), readSharedFiles().parseProfile()["region"]) == "" {
		loaded.Region = ""
	}
	if _, isOfS3 := errors.AsType[s3SettingError](err); isOfS3 {
		err = nil
	}
	return loaded, err
}
