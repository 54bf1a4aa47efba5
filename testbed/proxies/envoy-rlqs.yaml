# Replaces envoy.filters.http.ratelimit; the cluster subak is the same.
name: envoy.filters.http.rate_limit_quota
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.rate_limit_quota.v3.RateLimitQuotaFilterConfig
  domain: edge
  rlqs_server:
    envoy_grpc: {cluster_name: subak}
    initial_metadata: # give each Envoy its own name
      - {key: x-subak-envoy, value: envoy-1}
  bucket_matchers:
    matcher_list:
      matchers:
        - predicate:
            single_predicate:
              input:
                name: path
                typed_config:
                  "@type": type.googleapis.com/envoy.type.matcher.v3.HttpRequestHeaderMatchInput
                  header_name: ":path"
              value_match: {prefix: /api/}
          on_match:
            action:
              name: api
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.rate_limit_quota.v3.RateLimitQuotaBucketSettings
                bucket_id_builder: {bucket_id_builder: {path: {string_value: /api/}}}
                reporting_interval: 5s # required, but Envoy always uses 5 s
                no_assignment_behavior: # until Subak has answered a bucket's first report
                  fallback_rate_limit: {blanket_rule: DENY_ALL}
                deny_response_settings:
                  http_status: {code: TooManyRequests}
                  response_headers_to_add:
                    - header: {key: Retry-After, value: "1"}
    on_no_match:
      action:
        name: rest
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.rate_limit_quota.v3.RateLimitQuotaBucketSettings
          bucket_id_builder: {bucket_id_builder: {path: {string_value: /}}}
          reporting_interval: 5s # required, but Envoy always uses 5 s
          no_assignment_behavior: # until Subak has answered a bucket's first report
            fallback_rate_limit: {blanket_rule: DENY_ALL}
          deny_response_settings:
            http_status: {code: TooManyRequests}
            response_headers_to_add:
              - header: {key: Retry-After, value: "1"}
