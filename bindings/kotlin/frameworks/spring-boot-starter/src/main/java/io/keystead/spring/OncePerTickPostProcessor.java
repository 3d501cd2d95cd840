package io.keystead.spring;

import io.keystead.blocking.Client;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.autoproxy.AbstractBeanFactoryAwareAdvisingPostProcessor;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.MethodIntrospector.MetadataLookup;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringValueResolver;
import org.springframework.util.function.SingletonSupplier;

/**
 * Puts a proxy before each method with {@link OncePerTick}. A method that the proxy could not guard fails the application's start, and so do
 * two that have the same job.
 */
final class OncePerTickPostProcessor implements DestructionAwareBeanPostProcessor, ApplicationListener<ApplicationEvent>, Ordered {
    private final ConfigurableBeanFactory beans;
    private final StringValueResolver placeholders;

    /** A post-processor exists before other beans may. At shutdown they can no longer be looked up. */
    private final Supplier<Client> client;

    private final Supplier<JobLifecycle> lifecycle;

    /** The method and the bean of each job. */
    private final Map<String, String> owners = new ConcurrentHashMap<>();

    private final RefreshScopedJobs refreshScoped;

    OncePerTickPostProcessor(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
        this.refreshScoped = new RefreshScopedJobs(beans);
        this.placeholders = new EmbeddedValueResolver(beans);
        this.client = SingletonSupplier.of(() -> beans.getBean(Client.class));
        this.lifecycle = SingletonSupplier.of(() -> beans.getBean(JobLifecycle.class));
    }

    /** The scheduler comes last, and must get the proxy. */
    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE - 1;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        var type = AopProxyUtils.ultimateTargetClass(bean);
        if (bean instanceof AopInfrastructureBean || !AnnotationUtils.isCandidateClass(type, OncePerTick.class)) return bean;
        var jobs = new HashMap<Method, ScheduledJob>();
        MetadataLookup<OncePerTick> lookup = method -> AnnotatedElementUtils.findMergedAnnotation(method, OncePerTick.class);
        MethodIntrospector.selectMethods(type, lookup).forEach((method, options) -> jobs.put(method, job(name, method, options)));
        if (jobs.isEmpty()) return bean;
        var proxy = new Advising(beans, call -> intercept(jobs, call)).postProcessAfterInitialization(bean, name);
        refreshScoped.add(name, proxy);
        return proxy;
    }

    @Override
    public boolean requiresDestruction(Object bean) {
        return refreshScoped.contains(bean);
    }

    @Override
    public void postProcessBeforeDestruction(Object bean, String name) {
        refreshScoped.cancel(bean);
    }

    @Override
    public void onApplicationEvent(ApplicationEvent event) {
        if (SpringCloud.isScopeRefreshed(event)) refreshScoped.recreate();
    }

    private ScheduledJob job(String bean, Method method, OncePerTick options) {
        try {
            var name = placeholders.resolveStringValue(options.value()).replace("{bean}", bean);
            var schedules = AnnotatedElementUtils.findMergedRepeatableAnnotations(method, Scheduled.class);
            require(!name.isEmpty(), "the job needs a name");
            require(schedules.size() == 1, "the method needs exactly one @Scheduled");
            require(method.getReturnType() == void.class, "the method must return nothing, and must not suspend");
            require((method.getModifiers() & (Modifier.FINAL | Modifier.PRIVATE | Modifier.STATIC)) == 0,
                    "the method must not be final, private or static");
            var owner = method.getName() + "() of the bean '" + bean + "'";
            var first = owners.computeIfAbsent(name, unused -> owner);
            require(first.equals(owner), first + " and " + owner + " would share the job \"" + name + "\", so only one would run; "
                    + "give each its own name, such as \"" + name + "/{bean}\" for an inherited method");
            return new ScheduledJob(name, options, ttl(options), Schedule.of(schedules.iterator().next(), placeholders));
        } catch (IllegalArgumentException failure) {
            throw new IllegalStateException("Cannot use @OncePerTick on " + method + ": " + failure.getMessage());
        }
    }

    private Duration ttl(OncePerTick options) {
        var text = placeholders.resolveStringValue(options.ttl());
        if (text.isEmpty()) return null;
        var ttl = DurationStyle.detectAndParse(text, ChronoUnit.SECONDS);
        require(ttl.toSeconds() >= 1, "the TTL must be at least one second");
        return ttl;
    }

    private static void require(boolean condition, String otherwise) {
        if (!condition) throw new IllegalArgumentException(otherwise);
    }

    private Object intercept(Map<Method, ScheduledJob> jobs, MethodInvocation call) {
        var method = AopUtils.getMostSpecificMethod(call.getMethod(), AopProxyUtils.ultimateTargetClass(call.getThis()));
        jobs.get(method).runDueTicks(client.get(), lifecycle.get(), () -> {
            try {
                ((ProxyMethodInvocation) call).invocableClone().proceed();
            } catch (Throwable failure) {
                ReflectionUtils.rethrowRuntimeException(failure);
            }
        });
        return null;
    }

    /** Adds the interceptor of one bean to its proxy, or creates that. */
    @SuppressWarnings("serial")
    private static final class Advising extends AbstractBeanFactoryAwareAdvisingPostProcessor {
        Advising(ConfigurableBeanFactory beans, MethodInterceptor interceptor) {
            advisor = new DefaultPointcutAdvisor(new AnnotationMatchingPointcut(null, OncePerTick.class, true), interceptor);
            setBeanFactory(beans);
            setBeanClassLoader(beans.getBeanClassLoader());
            setProxyTargetClass(true);
            // A run includes the commit of the method's transaction.
            setBeforeExistingAdvisors(true);
        }
    }
}
