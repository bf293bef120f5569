"""Status and history documents, shared by the command line, RESP, HTTP and the library."""
