vcl 4.1;
backend default { .host = "192.0.2.7"; }
include "subak.vcl";
