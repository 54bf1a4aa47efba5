    classes:
      - {name: cleared, reserve: 60%, match: {cleared: true}}
      - name: programs
        reserve: 10%
        match:
          - {path: /.well-known/acme-challenge/*}
          - {path: "*/info/refs"}
          - {path: "*/git-*-pack"}
          - {path: /feed*}
          - {method: [OPTIONS]}
      - {name: uncleared, reserve: 30%}
