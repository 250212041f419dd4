# SPDX-License-Identifier: Apache-2.0
#
# The manual as a site: make site, make site-serve.
site_name: Volley
site_dir: .bin/site
hooks: [docs/site/repository_links.py, docs/site/search_ranks.py]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight, toc.follow]
  palette: # light or dark, as the reader's system is
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

extra_css: [site/manual.css]

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # The same anchors as on code hosts.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

exclude_docs: |
  /site/*
  !/site/manual.css
  /targets.mk
  /recording/*.sh
  /recording/*.txt

not_in_nav: /repository/

nav:
  - Start:
      - Overview: index.md
      - Installation: start/install.md
      - Quickstart: start/quickstart.md
      - Everyday recipes: start/recipes.md
      - Migrating from other tools: start/migrating.md
      - Examples: repository/examples/README.md
  - Guides:
      - Hyperparameter sweeps: guides/sweeps.md
      - Results: guides/results.md
      - Processing files and tables: guides/processing-files.md
      - Batch inference: guides/batch-inference.md
      - Python: guides/python.md
      - Rate limits and crawls: guides/rate-limits.md
      - LLM APIs: guides/llm-apis.md
      - Distributed training: guides/distributed-training.md
      - Workflows and pipelines: guides/workflows.md
      - Schedules and notifications: guides/schedules.md
      - Troubleshooting: guides/troubleshooting.md
  - Machines:
      - SSH hosts: machines/ssh.md
      - Slurm: machines/slurm.md
      - EC2 Spot instances: machines/ec2.md
      - Kubernetes: machines/kubernetes.md
      - GPUs: machines/gpus.md
      - Running a cluster: machines/cluster.md
  - Concepts:
      - Jobs and the cache: concepts/jobs.md
      - Files and disk usage: concepts/files.md
      - Python environments and containers: concepts/environments.md
      - Checkpoints: concepts/checkpoints.md
  - Reference:
      - Overview: reference/index.md
      - Interfaces:
          - Commands: reference/commands.md
          - The job file: reference/jobfile.md
          - Python API: reference/python.md
          - Warnings: reference/warnings.md
          - Problems: reference/problems.md
          - Size limits: reference/size-limits.md
      - Jobs:
          - Jobs and tasks: reference/tasks.md
          - Cache rules: reference/reuse.md
          - Projects, outputs and deletion: reference/files.md
          - Environment builds and images: reference/environments.md
          - Checkpoint reference: reference/checkpoints.md
          - Multi-node reference: reference/multi-node.md
      - Sweeps and data:
          - Samplers, scores and early stopping: reference/sweeps.md
          - Metric files: reference/metric-files.md
          - Result tables, reproduction records and the console: reference/results.md
          - Data formats and map protocols: reference/maps.md
          - S3: reference/s3.md
          - Rate limit reference: reference/rate-limits.md
      - Workflows:
          - Rules of workflows and schedules: reference/workflows.md
          - Cron, calendars and dates: reference/calendars.md
          - Notification events and receivers: reference/notifications.md
      - Machines:
          - Pools: reference/pools.md
          - Your AWS account: reference/ec2-account.md
          - Batch scripts and Slurm's commands: reference/batch-scripts.md
          - GPU reference: reference/gpus.md
          - Cluster reference: reference/cluster.md
          - Security: reference/security.md
          - AWS Batch: reference/aws-batch.md
      - Project:
          - Platforms and packages: reference/platforms.md
          - Performance: reference/performance.md
          - Upgrading: reference/upgrading.md
          - Changelog: repository/CHANGELOG.md
          - Vulnerabilities: repository/SECURITY.md

plugins:
  - search
