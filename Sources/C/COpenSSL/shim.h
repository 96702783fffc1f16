// Macros of OpenSSL 3 that Swift cannot see, as functions.
#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/md5.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

/// Keeps the context's own limits where they are stricter. Returns 0 if no version is left.
static inline int copenssl_narrow_versions(SSL_CTX *context, int minimum, int maximum) {
    int lowest = (int)SSL_CTX_get_min_proto_version(context), highest = (int)SSL_CTX_get_max_proto_version(context);
    if (lowest > minimum) minimum = lowest;
    if (highest != 0 && highest < maximum) maximum = highest;
    return minimum <= maximum && SSL_CTX_set_min_proto_version(context, minimum) == 1
        && SSL_CTX_set_max_proto_version(context, maximum) == 1;
}
/// No tickets and no cache: whoever connects proves who it is. Records are chosen by the server's preference.
static inline void copenssl_set_policy(SSL_CTX *context) {
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET
            | SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
}
static inline int copenssl_count_ciphers(const SSL_CTX *context) { return sk_SSL_CIPHER_num(SSL_CTX_get_ciphers(context)); }
static inline const char *copenssl_cipher_name(const SSL_CTX *context, int index) {
    return SSL_CIPHER_get_name(sk_SSL_CIPHER_value(SSL_CTX_get_ciphers(context), index));
}
static inline int copenssl_add_chain_certificate(SSL_CTX *context, X509 *certificate) {
    return (int)SSL_CTX_add1_chain_cert(context, certificate);
}
static inline int copenssl_set_server_name(SSL *connection, const char *name) {
    return (int)SSL_set_tlsext_host_name(connection, name);
}
static inline void copenssl_retry_read(BIO *bio) { BIO_set_retry_read(bio); }
static inline void copenssl_clear_retry(BIO *bio) { BIO_clear_retry_flags(bio); }
static inline int copenssl_count_certificates(const STACK_OF(X509) *stack) { return sk_X509_num(stack); }
static inline X509 *copenssl_certificate_at(const STACK_OF(X509) *stack, int index) { return sk_X509_value(stack, index); }
static inline STACK_OF(X509) *copenssl_new_certificate_list(void) { return sk_X509_new_null(); }
static inline void copenssl_add_to_list(STACK_OF(X509) *list, X509 *certificate) {
    if (X509_up_ref(certificate) == 1 && sk_X509_push(list, certificate) <= 0) X509_free(certificate);
}
static inline int copenssl_count_revoked(const STACK_OF(X509_REVOKED) *stack) { return sk_X509_REVOKED_num(stack); }
static inline const ASN1_INTEGER *copenssl_revoked_serial_at(const STACK_OF(X509_REVOKED) *stack, int index) {
    return X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(stack, index));
}
static inline GENERAL_NAMES *copenssl_subject_names(const X509 *certificate) {
    return (GENERAL_NAMES *)X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
}
static inline int copenssl_count_names(const GENERAL_NAMES *names) { return sk_GENERAL_NAME_num(names); }
static inline const GENERAL_NAME *copenssl_name_at(const GENERAL_NAMES *names, int index) {
    return sk_GENERAL_NAME_value(names, index);
}
static inline int copenssl_reason(unsigned long error) { return ERR_GET_REASON(error); }
static inline int copenssl_library(unsigned long error) { return ERR_GET_LIB(error); }
static inline EVP_PKEY *copenssl_make_ec_key(const char *curve) { return EVP_EC_gen(curve); }
static inline char *copenssl_free_text(void *text) { OPENSSL_free(text); return NULL; }
static inline long copenssl_text_of(BIO *bio, char **text) { return BIO_get_mem_data(bio, text); }

// Deprecated in favour of providers, which a configuration can take away.
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wdeprecated-declarations"
static inline void copenssl_sha1(const void *bytes, size_t count, unsigned char *digest) {
    SHA_CTX state;
    SHA1_Init(&state);
    SHA1_Update(&state, bytes, count);
    SHA1_Final(digest, &state);
}
static inline void copenssl_md5(const void *bytes, size_t count, unsigned char *digest) {
    MD5_CTX state;
    MD5_Init(&state);
    MD5_Update(&state, bytes, count);
    MD5_Final(digest, &state);
}
static inline void copenssl_sha256_begin(SHA256_CTX *state) { SHA256_Init(state); }
static inline void copenssl_sha256_add(SHA256_CTX *state, const void *bytes, size_t count) { SHA256_Update(state, bytes, count); }
static inline void copenssl_sha256_end(SHA256_CTX *state, unsigned char *digest) { SHA256_Final(digest, state); }
#pragma clang diagnostic pop
