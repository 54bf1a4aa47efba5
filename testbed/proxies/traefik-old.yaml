# Dynamic configuration for a Traefik before 3.7.
http:
  middlewares:
    unforged:
      headers:
        customRequestHeaders:
          X-Original-URI: ""
          X-Original-Method: ""
    subak:
      forwardAuth:
        address: http://127.0.0.1:8082/v1/check?timeout=1500ms&page
        trustForwardHeader: false
