# What few public files have, so that every run meets it.
domain: features
descriptors:
  - key: plan
    value: free
    descriptors:
      - key: user
        rate_limit: {name: usual, unit: minute, requests_per_unit: 40}
  - key: campaign
    rate_limit: {unit: hour, requests_per_unit: 90, replaces: [{name: usual}]}
  - key: staff
    rate_limit: {unlimited: true, replaces: [{name: usual}]}
  - key: trial
    shadow_mode: true
    rate_limit: {unit: second, requests_per_unit: 3}
  - key: model
    value: small-*
    quota_mode: true
    rate_limit: {unit: day, requests_per_unit: 60}
  - key: model
    value: "*-large"
    quota_mode: true
    rate_limit: {unit: week, requests_per_unit: 25}
  - key: folder
    value: shared/*
    share_threshold: true
    rate_limit: {unit: second, requests_per_unit: 20}
  - key: banned
    rate_limit: {unit: year, requests_per_unit: 0}
